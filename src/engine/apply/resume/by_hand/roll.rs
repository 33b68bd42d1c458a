//! Ends a roll by hand, in either direction.

use super::repair_script::RepairScript;
use super::unsupported_halt;
use crate::engine::apply::context::current_pass::sql_of;
use crate::engine::apply::step::guards::ANY_DATE;
use crate::engine::runtime::fingerprint::{affected_objects, fingerprint};
use crate::engine::shadow_table::sequence::{Halt, Site};
use crate::plan::{PlannedStatement, Route};
use crate::run::{Direction, State};
use crate::sql::quote_text;

const NODE_TURN_INSTRUCTIONS: &str = "Only one node may be out of rotation. Drain it, and send this once its clients have left. Put it back \
                    after its last step, once its apply queue is empty.";

pub(super) struct Stopped<'p> {
    run: &'p str,
    pass: &'p [&'p PlannedStatement],
    state: &'p State,
    /// Each node with the number of statements that it has. One that is out of rotation already comes first.
    done: Vec<(usize, usize)>,
}

impl<'p> Stopped<'p> {
    /// The definitions on the nodes win over the journal, which cannot know whether its last statement has run.
    pub(super) async fn read(
        script: &mut RepairScript<'_>,
        run: &'p str,
        pass: &'p [&'p PlannedStatement],
        state: &'p State,
    ) -> Result<Self, Halt> {
        let (mut chain, mut schemas, mut done) = (state.chain.clone(), Vec::new(), Vec::new());
        for (node, it) in state.nodes.iter().enumerate() {
            let schema = Some(fingerprint(script.node(node).await?, &affected_objects(pass)).await?);
            let was_sent = state.in_flight.as_ref().is_some_and(|sent| sent.node == node);
            if !chain.contains(&schema)
                && let Some(unseen @ None) = chain.get_mut(it.done + usize::from(was_sent))
            {
                unseen.clone_from(&schema);
            }
            schemas.push(schema);
        }
        for (node, (it, schema)) in state.nodes.iter().zip(schemas).enumerate() {
            let held = [it.done].into_iter().chain(0..chain.len()).find(|held| chain[*held] == schema);
            let unknown = || format!("Node {} has a definition that the run does not know.", script.nodes.name(node));
            done.push((node, held.ok_or_else(|| unsupported_halt(unknown()))?));
        }
        done.sort_by_key(|(node, _)| state.nodes[*node].in_service());
        Ok(Self { run, pass, state, done })
    }

    pub(super) fn possible_directions(&self) -> Vec<Direction> {
        // While the nodes agree, the guards may be incomplete, and no roll may begin.
        for (direction, end) in [(Direction::Back, 0), (Direction::Forward, self.pass.len())] {
            if self.done.iter().all(|(_, held)| *held == end) {
                return vec![direction];
            }
        }
        let has_texts = |direction: &Direction| self.pass.iter().all(|it| sql_of(it, *direction).is_some());
        [Direction::Forward, Direction::Back].into_iter().filter(has_texts).collect()
    }

    pub(super) async fn write_repair(&self, script: &mut RepairScript<'_>, direction: Direction) -> Result<(), Halt> {
        let is_forward = direction == Direction::Forward;
        let due = |held: usize| match direction {
            Direction::Forward => Vec::from_iter(held..self.pass.len()),
            Direction::Back => Vec::from_iter((0..held).rev()),
        };
        for &(node, held) in self.done.iter().filter(|(node, held)| self.state.nodes[*node].done != *held) {
            self.write_progress_update(script, node, held);
        }
        if self.done.iter().all(|(_, held)| due(*held).is_empty()) {
            return Ok(());
        }
        if let Some(window) = self.pass.iter().find_map(|it| it.conversion_window()) {
            script.why = "Keep the conversion window open. A restart of the node has closed it.";
            for node in 0..script.node_count() {
                script.write_non_ddl(
                    node,
                    &format!("SET GLOBAL slave_type_conversions = {}", quote_text(&window.setting)),
                );
            }
        }
        let gtids = script.reserve_gtids(self.state.pass, self.pass.len(), direction);
        let local_guards = || self.pass.iter().filter_map(|it| Some((it.source.setup(), &it.guards()?.local)));
        for &(node, held) in &self.done {
            let is_away = !self.state.nodes[node].in_service();
            if due(held).is_empty() && !is_away {
                continue;
            }
            script.why = NODE_TURN_INSTRUCTIONS;
            if !is_forward {
                for trigger in local_guards().flat_map(|(_, triggers)| triggers) {
                    script.drop_trigger(node, &trigger.database, &trigger.name, None).await?;
                }
            }
            for place in due(held) {
                let (setup, sql) = (self.pass[place].source.setup(), sql_of(self.pass[place], direction));
                script
                    .write_logged(
                        (node, Route::Rsu),
                        &setup,
                        sql.unwrap_or_default(),
                        gtids.map(|it| it.gtid_at(place)),
                    )
                    .await?;
                self.write_progress_update(script, node, place + usize::from(is_forward));
                script.why = NODE_TURN_INSTRUCTIONS;
            }
            if is_forward {
                for (setup, triggers) in local_guards() {
                    for trigger in triggers {
                        let (setup, sql) = trigger.as_sent(&setup.set(ANY_DATE));
                        script.write_local_ddl(node, &setup, &sql, None).await?;
                    }
                }
            }
            if is_away {
                script.write_non_ddl(node, "SET GLOBAL wsrep_desync = OFF");
            }
        }
        Ok(())
    }

    /// `resume` takes a definition that the run has never seen for somebody else's DDL, and would send the statement again.
    fn write_progress_update(&self, script: &mut RepairScript<'_>, node: usize, held: usize) {
        if self.state.chain[held].is_some() {
            return;
        }
        script.why = "Tell the journal how far the node has come.";
        script.write_journal_change(&format!(
            "UPDATE {}.journal SET body = JSON_SET(body, '$.state.flight', NULL, '$.state.nodes[{node}].done', {held}, \
             '$.state.nodes[{node}].compared', FALSE) WHERE run = {} ORDER BY seq DESC LIMIT 1",
            script.journal_database(),
            quote_text(self.run)
        ));
    }
}
