//! The state shared by all commands that take nodes out of rotation: `apply`, `upgrade` and `balancer check`.

use super::journal_writer::JournalWriter;
use super::reporter::{Listener, Reporter};
use super::sampler::Sampler;
use crate::balancer::{Fleet, FleetSaved};
use crate::cluster::Connector;
use crate::report::track::Segment;

/// A run that holds the lease.
pub(crate) struct ActiveRun<'a> {
    pub(crate) connector: Connector,
    pub(crate) fleet: Fleet,
    pub(crate) writer: JournalWriter,
    pub(crate) reporter: Reporter<'a>,
    /// Samples the cluster's health while the run is recorded.
    pub(crate) sampler: Option<Sampler>,
    /// Whether a balancer has lost the drain, and so may have sent clients to the drained node.
    pub(crate) drain_was_lost: bool,
    /// The balancers before the run's first drain, with which they are compared at its end. It is saved in the journal.
    pub(crate) balancers_at_start: Option<FleetSaved>,
}

impl<'a> ActiveRun<'a> {
    pub(crate) fn new(
        connector: &Connector,
        mut fleet: Fleet,
        writer: JournalWriter,
        sink: &'a mut dyn Listener,
    ) -> Self {
        fleet.ask_before_repairs(writer.permit());
        let reporter = Reporter::new(writer.run(), sink);
        Self {
            connector: connector.clone(),
            fleet,
            writer,
            reporter,
            sampler: None,
            drain_was_lost: false,
            balancers_at_start: None,
        }
    }

    pub(crate) fn id(&self) -> &str {
        self.writer.run()
    }

    /// Starts recording the run's events and the cluster's health in the journal. `notify` is the `[notify]` command, or empty.
    pub(crate) async fn record(&mut self, nodes: Vec<String>, segments: Vec<Segment>, notify: &str) {
        let recorder = &self.reporter.recorder;
        recorder.begin(nodes, segments, notify);
        recorder.keep_sql(&self.connector.sql_log);
        self.sampler = Some(Sampler::start(&self.connector, recorder));
        self.writer.start_saving_progress(recorder.clone()).await;
    }

    /// Closes the sessions that sample the cluster's health.
    pub(crate) async fn stop_sampling(&mut self) {
        if let Some(sampler) = self.sampler.take() {
            sampler.stop().await;
        }
    }
}
