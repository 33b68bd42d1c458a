//! What the rules of the present action mean for the safeguards.

use super::send_error::SendError;
use crate::consent::Risk;
use crate::engine::runtime::signals::Stop;
use crate::run::{Action, Goal, OnSignal, Rules, State};

pub(crate) struct Mode {
    /// The work must not fail for another node, as while one is drained. Members and barrier come afterwards.
    pub(crate) must_go_on: bool,
    pub(crate) node_out_of_service: Option<usize>,
    /// A risk that the user has not accepted refuses the work. A clean-up takes the risk, because it must end.
    needs_consent: bool,
    /// Those of [`Self::WAIVABLE`] that the user has accepted.
    pub(crate) waived: Vec<Risk>,
    /// How a signal reaches the sender and the waits.
    pub(crate) stop: Stop,
}

impl Mode {
    /// For the end of a run, and for DDL outside of one.
    pub(crate) const CLEAN_UP: Self = Self {
        must_go_on: false,
        node_out_of_service: None,
        needs_consent: false,
        waived: Vec::new(),
        stop: Stop::NEVER,
    };

    /// The risks to the whole cluster against which the safeguards refuse work: a cached procedure, a running SQL thread, and a client
    /// that streams.
    pub(crate) const WAIVABLE: [Risk; 3] = [Risk::ProcedureCrash, Risk::ReplicationStops, Risk::ClusterHang];

    /// Whether this risk refuses the present work.
    pub(crate) fn must_ask(&self, risk: Risk) -> bool {
        self.needs_consent && !self.waived.contains(&risk)
    }

    /// For the repairs that come before a run's first action. They must end, as a clean-up must.
    pub(crate) fn before_first_action(state: &State) -> Self {
        Self::of(Action::Tidy.rules(), state, &Stop::NEVER)
    }

    pub(crate) fn of(rules: Rules, state: &State, stop: &Stop) -> Self {
        let node_out_of_service = state.nodes.iter().position(|node| !node.in_service());
        Self {
            must_go_on: node_out_of_service.is_some(),
            node_out_of_service,
            needs_consent: state.goal == Goal::Forward && !rules.is_clean_up,
            waived: Vec::new(),
            stop: match rules.on_signal {
                OnSignal::Withheld => stop.clone(),
                OnSignal::Dropped => Stop::BY_DROP,
                // The drivers of the first three listen themselves, and no statement of theirs is given up half-way.
                OnSignal::Recalled | OnSignal::Killed | OnSignal::Asked | OnSignal::Finishes => Stop::NEVER,
            },
        }
    }

    /// Fails once if a signal has come. What takes the action back is then sent as usual.
    pub(crate) fn check_stop(&mut self) -> Result<(), SendError> {
        if !self.stop.is_asked() {
            return Ok(());
        }
        self.pass_point_of_no_return();
        Err(SendError::Cancelled)
    }

    /// From now on the action runs to its end.
    pub(crate) fn pass_point_of_no_return(&mut self) {
        self.stop = Stop::NEVER;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_cancels_one_statement_and_not_its_clean_up() {
        let stop = Stop::on_request();
        let mut mode = Mode { stop: stop.clone(), ..Mode::CLEAN_UP };
        assert!(mode.check_stop().is_ok());
        stop.ask();
        assert_eq!([mode.check_stop().is_ok(), mode.check_stop().is_ok()], [false, true]);
    }
}
