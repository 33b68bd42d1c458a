//! A forecast for a program. `docs/reference/dry-run-json.md` describes the fields.

use serde_json::{Value, json};

use crate::engine::migrate::{Forecast, Inquiry, Step};

/// `code` is the exit code of the tool's command, and `next` the command for the real run, unless that cannot succeed.
pub(super) fn json(forecast: &Forecast, code: i32, next: Option<&str>) -> Value {
    let at_statement = |(statement, seconds): (usize, f64)| json!({"statement": statement, "seconds": seconds});
    json!({
        "v": 1,
        "statements": Vec::from_iter(forecast.numbered().map(|(index, step)| statement(index, step))),
        "small_row_changes": forecast.small_row_changes,
        "doubts": Vec::from_iter(forecast.doubts.iter().map(question)),
        "limits": forecast.limits,
        "not_ready": forecast.not_ready.as_ref().map(|failure| &failure.message),
        "summary": {
            "longest_stall": forecast.longest_stall().map(at_statement),
            "total_seconds": forecast.seconds,
            "application_unfit": forecast.application_unfit().map(at_statement),
            "unknown": forecast.unknown(),
        },
        "command_exit_code": code,
        "next": next,
    })
}

fn statement(index: usize, step: &Step) -> Value {
    json!({
        "index": index,
        "sql": step.statement,
        "methods": step.methods,
        "starts_at_seconds": step.starts_at,
        "total_seconds": step.seconds,
        "stall_seconds": step.stall_seconds,
        "large_write_set": step.is_large_write_set,
        "rows": step.rows,
        "notes": step.notes,
        "warnings": step.warnings,
        "question": step.question.as_ref().map(question),
        "refusal": step.refusal,
        "breaks_application": step.breaks_application,
    })
}

fn question(inquiry: &Inquiry) -> Value {
    let conditions =
        Vec::from_iter(inquiry.questions.iter().map(|it| json!({"code": it.risk, "text": it.to_string()})));
    json!({"id": inquiry.id, "sql": inquiry.statement, "conditions": conditions})
}
