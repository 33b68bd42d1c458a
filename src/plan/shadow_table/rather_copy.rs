//! When a statement that could roll takes a shadow table all the same.

use crate::ddl::Reason;
use crate::plan::{Analysis, Method, Situation};
use crate::reason_code::ReasonCode;

fn changes_list_of_columns(analysis: &Analysis) -> bool {
    analysis.before.as_ref().zip(analysis.after.as_ref()).is_some_and(|(before, after)| {
        !before.columns.iter().map(|column| column.id).eq(after.columns.iter().map(|column| column.id))
    })
}

pub(in crate::plan) fn reason_to_prefer_copy(analysis: &Analysis, situation: &Situation<'_>) -> Option<Reason> {
    let (rolling, saved) = (&analysis.methods.rolling, analysis.methods.saved_method);
    if saved == Some(Method::Rsu) || saved.is_none() && analysis.methods.is_watched && situation.against_roll.is_none()
    {
        return None;
    }

    let safer = |text: &str| Some(Reason::new(ReasonCode::CopyIsSafer, text));
    if rolling.window.is_some() {
        safer("A roll would need a conversion window, in which a node that restarts is voted out.")
    } else if !rolling.rejections.is_empty() {
        safer("A roll would need guards that reject some valid statements.")
    } else if saved.is_none() && situation.against_roll.is_none() && changes_list_of_columns(analysis) {
        safer("If somebody added a column during a roll, its values would land in the wrong column on some nodes.")
    } else if let Some(why) = situation.against_roll {
        let text =
            format!("{why}, so the table is copied. A roll would spare clients a second write for each of theirs.");
        Some(Reason::new(ReasonCode::CannotRoll, text))
    } else {
        saved.is_some_and(Method::swaps).then(|| Reason::new(ReasonCode::AsSaved, "The saved plan has a copy."))
    }
}
