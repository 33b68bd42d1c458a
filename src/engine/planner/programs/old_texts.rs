//! Puts the present text of each view, trigger, routine and event that a plan changes into the plan, for `revert`.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::{ClusterError, Connector, Node, Session, disabled_events, snapshot_of};
use crate::ddl::ast::Kind;
use crate::ddl::{Reason, ServerProfile};
use crate::plan::{OldText, Plan, PlannedStatement, TriggerKind};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, without_secrets};
use crate::verify::{Definition, Object, ObjectKind, SchemaSnapshot};
use crate::wanted::Declared;

pub(in crate::engine::planner) async fn keep(
    connector: &Connector,
    node: &Node,
    profile: &ServerProfile,
    plan: &mut Plan,
) {
    let objects = Vec::from_iter(BTreeSet::from_iter(plan.statements.iter().flat_map(changed_by)));
    if objects.is_empty() {
        return;
    }
    // Without the texts, the plan says that it cannot be reverted.
    let Ok(mut today) = connector.observe(node, async |session| Today::read(session, &objects).await).await else {
        return;
    };
    if objects.iter().any(|object| object.kind == ObjectKind::Event) {
        today.disabled = disabled_events(connector).await;
    }
    let dialect = plan.dialect();
    // For each object so far: the position of the statement that has dropped it, if it is gone.
    let mut changed: BTreeMap<Object, Option<usize>> = BTreeMap::new();
    for (at, statement) in plan.statements.iter_mut().enumerate() {
        let drops = statement.effect.kind.name().starts_with("drop_");
        let (objects, mut texts) = (changed_by(statement), Vec::new());
        for object in &objects {
            let existed = today.definitions.objects.contains_key(object);
            match changed.insert(object.clone(), drops.then_some(at)) {
                None if existed => texts.push(today.text_of(object, &changed, dialect, profile)),
                None | Some(Some(_)) if !drops => texts.push(Some(OldText {
                    object: object.clone(),
                    sql: None,
                    sql_mode: None,
                    time_zone: None,
                    collation: None,
                })),
                // The inverse of an earlier statement covers this one.
                _ => {}
            }
        }
        if !objects.is_empty() {
            statement.old_texts = texts.into_iter().collect();
        }
    }
    for (object, dropped_at) in changed {
        if let Some(at) = dropped_at
            && today.definitions.objects.contains_key(&object)
        {
            let text = format!("The {} `{object}` is dropped.", object.kind.word());
            plan.statements[at].reasons.push(Reason::new(ReasonCode::DropsObject, text));
        }
    }
}

fn changed_by(statement: &PlannedStatement) -> Vec<Object> {
    let (kind, count) = match statement.effect.kind {
        _ if !statement.touches_cluster() => return Vec::new(),
        Kind::DropView => (ObjectKind::View, usize::MAX),
        Kind::CreateView | Kind::AlterView => (ObjectKind::View, 1),
        Kind::CreateTrigger | Kind::DropTrigger => (ObjectKind::Trigger, 1),
        Kind::CreateProcedure | Kind::DropProcedure => (ObjectKind::Procedure, 1),
        Kind::CreateFunction | Kind::DropFunction => (ObjectKind::Function, 1),
        Kind::CreateEvent | Kind::DropEvent => (ObjectKind::Event, 1),
        _ => return Vec::new(),
    };
    statement.effect.names.iter().take(count).map(|name| Object::new(kind, &name.database, &name.table)).collect()
}

struct Today {
    definitions: SchemaSnapshot,
    /// Triggers in the order in which they fire, each with its table and moment.
    triggers: Vec<(Object, String)>,
    disabled: Vec<Object>,
    /// The collation with which a migration begins.
    collation: Option<String>,
}

impl Today {
    async fn read(session: &mut Session, objects: &[Object]) -> Result<Self, ClusterError> {
        const TRIGGERS: &str = "SELECT trigger_name, CONCAT_WS(' ', action_timing, event_manipulation, trigger_schema, \
            event_object_table) FROM information_schema.triggers WHERE event_object_schema = ? ORDER BY action_order";
        let definitions = snapshot_of(session, objects).await?;
        let with_triggers = definitions.objects.keys().filter(|it| it.kind == ObjectKind::Trigger);
        let mut triggers = Vec::new();
        for database in BTreeSet::from_iter(with_triggers.map(|it| &it.database)) {
            for row in session.query_with(TRIGGERS, (database,)).await?.iter() {
                triggers.push((Object::new(ObjectKind::Trigger, database, row.get::<String>(0)?), row.get(1)?));
            }
        }
        triggers.retain(|(trigger, _)| TriggerKind::serves_application(&trigger.name));
        let collation = session.query("SELECT @@collation_connection").await?.scalar()?;
        Ok(Self { definitions, triggers, disabled: Vec::new(), collation })
    }

    /// `None` for a text that is hidden, or holds a secret.
    fn text_of(
        &self,
        object: &Object,
        changed: &BTreeMap<Object, Option<usize>>,
        dialect: Dialect,
        profile: &ServerProfile,
    ) -> Option<OldText> {
        let Definition::Known { context, sql } = self.definitions.objects.get(object)? else { return None };
        if without_secrets(sql) != sql.as_str() {
            return None;
        }
        let setting = |wanted: &str| context.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.clone());
        let sql_mode = setting("sql_mode");
        let time_zone = setting("time_zone").filter(|zone| !profile.is_in_zone(zone));
        let collation = setting("collation_connection").filter(|own| Some(own) != self.collation.as_ref());
        let mut declared = Declared::parse(sql, dialect.with_sql_mode(sql_mode.as_deref().unwrap_or_default()))?;
        declared.is_disabled = self.disabled.contains(object);
        let mut later = self.triggers.iter().skip_while(|(trigger, _)| trigger != object);
        if let Some((_, moment)) = later.next()
            && let Some((next, _)) = later.find(|(next, own)| own == moment && !changed.contains_key(next))
        {
            declared.set_order("PRECEDES", &next.name);
        }
        let sql = Some(declared.statement().replacen("CREATE", "CREATE OR REPLACE", 1));
        Some(OldText { object: object.clone(), sql, sql_mode, time_zone, collation })
    }
}
