//! Ends a roll by hand, in either direction.

use super::paper::Paper;
use super::unlisted;
use crate::engine::apply::context::sql_of;
use crate::engine::apply::step::guards::ANY_DATE;
use crate::engine::runtime::fingerprint::{fingerprint, objects};
use crate::engine::runtime::shadow_table::sequence::{Halt, Site};
use crate::plan::{PlannedStatement, Route};
use crate::run::{Direction, State};
use crate::sql::quote_text;

pub(super) struct Stopped<'p> {
    pass: &'p [&'p PlannedStatement],
    state: &'p State,
    /// Each node with the number of statements that it has. One that is out of rotation already comes first.
    done: Vec<(usize, usize)>,
}

impl<'p> Stopped<'p> {
    /// The definitions on the nodes win over the journal, which cannot know whether its last statement has run.
    pub(super) async fn read(
        paper: &mut Paper<'_>,
        pass: &'p [&'p PlannedStatement],
        state: &'p State,
    ) -> Result<Self, Halt> {
        let (mut chain, mut done) = (state.chain.clone(), Vec::new());
        for (node, it) in state.nodes.iter().enumerate() {
            let schema = Some(fingerprint(paper.node(node).await?, &objects(pass)).await?);
            if let Some(sent) = state.in_flight.as_ref().filter(|sent| sent.node == node)
                && !chain.contains(&schema)
            {
                chain[sent.statement + usize::from(sent.direction == Direction::Forward)].clone_from(&schema);
            }
            let held = [it.done].into_iter().chain(0..chain.len()).find(|held| chain[*held] == schema);
            let unknown = || format!("Node {} has a definition that the run does not know.", paper.nodes.name(node));
            done.push((node, held.ok_or_else(|| unlisted(unknown()))?));
        }
        done.sort_by_key(|(node, _)| state.nodes[*node].in_service());
        Ok(Self { pass, state, done })
    }

    pub(super) fn ways(&self) -> Vec<Direction> {
        // While the nodes agree, the guards may be incomplete, and no roll may begin.
        for (direction, end) in [(Direction::Back, 0), (Direction::Forward, self.pass.len())] {
            if self.done.iter().all(|(_, held)| *held == end) {
                return vec![direction];
            }
        }
        let has_texts = |direction: &Direction| self.pass.iter().all(|it| sql_of(it, *direction).is_some());
        [Direction::Forward, Direction::Back].into_iter().filter(has_texts).collect()
    }

    pub(super) async fn end(&self, paper: &mut Paper<'_>, direction: Direction) -> Result<(), Halt> {
        let is_forward = direction == Direction::Forward;
        let due = |held: usize| match direction {
            Direction::Forward => Vec::from_iter(held..self.pass.len()),
            Direction::Back => Vec::from_iter((0..held).rev()),
        };
        if self.done.iter().all(|(_, held)| due(*held).is_empty()) {
            return Ok(());
        }
        if let Some(window) = self.pass.iter().find_map(|it| it.conversion_window()) {
            paper.why = "Keep the conversion window open. A restart of the node has closed it.";
            for node in 0..paper.node_count() {
                paper.plain(node, &format!("SET GLOBAL slave_type_conversions = {}", quote_text(&window.setting)));
            }
        }
        let gtids = paper.reserve(self.state.pass, self.pass.len(), direction);
        paper.why = "One node at a time: take it out of rotation, wait until its clients have left, and send this. \
                     Put it back once its apply queue is empty.";
        let local_guards = || self.pass.iter().filter_map(|it| Some((it.source.setup(), &it.guards()?.local)));
        for &(node, held) in &self.done {
            let is_away = !self.state.nodes[node].in_service();
            if due(held).is_empty() && !is_away {
                continue;
            }
            if !is_forward {
                for trigger in local_guards().flat_map(|(_, triggers)| triggers) {
                    paper.drop_trigger(node, &trigger.database, &trigger.name, None).await?;
                }
            }
            for place in due(held) {
                let (setup, sql) = (self.pass[place].source.setup(), sql_of(self.pass[place], direction));
                paper
                    .write_logged((node, Route::Rsu), &setup, sql.unwrap_or_default(), gtids.map(|it| it.of(place)))
                    .await?;
            }
            if is_forward {
                for (setup, triggers) in local_guards() {
                    for trigger in triggers {
                        paper.on_node(node, &setup.set(ANY_DATE), &trigger.create, None).await?;
                    }
                }
            }
            if is_away {
                paper.plain(node, "SET GLOBAL wsrep_desync = OFF");
            }
        }
        Ok(())
    }
}
