use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, from_value, json};

use super::api::Patch;
use super::login::Login;
use super::site::{POD_NAME_LABEL, Platform, SERVING_LABEL, Site};
use super::{BeforeDrain, hazards};
use crate::balancer::Standing;

/// Three ready pods, and Services with these selectors beside `app`. No EndpointSlice lists a pod.
fn objects(services: &[(&str, Value)]) -> Value {
    let pod = |name: &str| {
        let owners = json!([{"kind": "StatefulSet", "name": "db"}]);
        json!({"metadata": {"name": name, "resourceVersion": "7", "labels": {"app": "db"}, "ownerReferences": owners},
               "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
    };
    let service = |(name, selector): &(&str, Value)| {
        let mut selector = selector.clone();
        selector["app"] = json!("db");
        json!({"metadata": {"name": name}, "spec": {"selector": selector, "clusterIP": "10.96.0.9", "ports": [{"port": 3306}]}})
    };
    let services: Vec<Value> = services.iter().map(service).collect();
    json!({"set": {"metadata": {"name": "db"}}, "pods": (["db-0", "db-1", "db-2"].map(pod)), "services": services, "slices": []})
}

fn site(platform: Platform, all: &Value) -> Site {
    fn part<T: serde::de::DeserializeOwned>(value: &Value) -> T {
        from_value(value.clone()).unwrap()
    }
    Site::new(platform, part(&all["set"]), part(&all["pods"]), part(&all["services"]), part(&all["slices"]))
}

fn operator(resource: Value) -> Platform {
    Platform::MariaDb(from_value(resource).unwrap())
}

fn name(patch: Option<Patch>) -> Option<String> {
    patch.map(|patch| patch.name)
}

#[test]
fn the_label_is_put_back_as_it_was() {
    let mut all = objects(&[("db", json!({SERVING_LABEL: "true"}))]);
    all["pods"][1]["metadata"]["labels"][SERVING_LABEL] = json!("true");
    let before = site(Platform::Plain, &all);
    let found = BeforeDrain::of(&before, "db-1");
    let label = |value: &str| json!({"metadata": {"labels": {SERVING_LABEL: value}, "resourceVersion": "7"}});
    assert_eq!(
        (found.next_drain_patch(&before, "db-1").unwrap().body, found.next_restore_patch(&before, "db-1")),
        (label("false"), None)
    );
    all["pods"][1]["metadata"]["labels"][SERVING_LABEL] = json!("false");
    let drained = site(Platform::Plain, &all);
    assert_eq!(
        (found.next_drain_patch(&drained, "db-1"), found.next_restore_patch(&drained, "db-1").unwrap().body),
        (None, label("true"))
    );
}

#[test]
fn a_service_for_one_pod_only_moves_to_a_ready_one() {
    let mut all =
        objects(&[("db", json!({POD_NAME_LABEL: "db-0"})), ("db-0-external", json!({POD_NAME_LABEL: "db-0"}))]);
    all["pods"][1]["status"] = json!({});
    let before = site(Platform::OpenStack, &all);
    let found = BeforeDrain::of(&before, "db-0");
    let moved = found.next_drain_patch(&before, "db-0").unwrap();
    assert_eq!((&*moved.name, &moved.body["spec"]["selector"][POD_NAME_LABEL]), ("db", &json!("db-2")));
    let asked = found.next_drain_patch(&site(operator(json!({})), &all), "db-0").unwrap();
    assert_eq!(asked.body["spec"], json!({"galera": {"primary": {"podIndex": 2}}}));
    all["services"][0]["spec"]["selector"][POD_NAME_LABEL] = json!("db-2");
    assert_eq!(name(found.next_restore_patch(&site(Platform::OpenStack, &all), "db-0")).unwrap(), "db");
    all["pods"][0]["status"] = json!({});
    assert_eq!(found.next_restore_patch(&site(Platform::OpenStack, &all), "db-0"), None);
}

#[test]
fn a_drained_standby_is_none() {
    let mut all = objects(&[("db", json!({POD_NAME_LABEL: "db-0"}))]);
    let before = site(Platform::OpenStack, &all);
    assert_eq!(name(BeforeDrain::of(&before, "db-1").next_drain_patch(&before, "db-1")).unwrap(), "db-1");
    all["pods"][1]["metadata"]["labels"][SERVING_LABEL] = json!("false");
    let site = site(Platform::OpenStack, &all);
    let standings = ["db-1", "db-2"].map(|pod| site.balancer_entry(&site.services[0], pod).standing);
    assert_eq!(standings, [Standing::Draining, Standing::Backup]);
}

#[test]
fn only_a_slice_of_a_client_service_says_that_a_pod_serves() {
    let mut all = objects(&[("db", json!({})), ("db-internal", json!({})), ("web", json!({"tier": "web"}))]);
    all["services"][1]["spec"]["clusterIP"] = json!("None");
    let endpoint = |pod: &str, ready: Value| json!({"targetRef": {"name": pod}, "conditions": {"ready": ready}});
    all["slices"] = json!([{"metadata": {"labels": {"kubernetes.io/service-name": "db"}},
                            "endpoints": [endpoint("db-0", Value::Null), endpoint("db-1", json!(false))]}]);
    let site = site(Platform::Plain, &all);
    let [service] = &site.services[..] else { panic!("{:?}", site.services) };
    let standings = ["db-0", "db-1", "db-2"].map(|pod| site.balancer_entry(service, pod).standing);
    assert_eq!(standings, [Standing::Serving, Standing::Down, Standing::Down]);
}

#[test]
fn what_would_fight_a_drain_is_named() {
    let said = |platform: Platform, all: &Value| -> String {
        hazards::of(&site(platform, all)).found.into_iter().map(|hazard| hazard.saw).collect()
    };
    let mut all = objects(&[("db", json!({}))]);
    assert!(said(Platform::Plain, &all).contains("does not select galera-serving=true"));
    assert!(said(operator(json!({"spec": {"suspend": true}})), &all).contains("suspended"));
    let fields = json!([{"manager": "kustomize-controller", "fieldsV1": {"f:spec": {"f:galera": {"f:primary": {"f:podIndex": {}}}}}}]);
    assert!(said(operator(json!({"metadata": {"managedFields": fields}})), &all).starts_with("kustomize-controller"));
    all["services"][0]["spec"]["selector"][SERVING_LABEL] = json!("true");
    all["set"]["status"] = json!({"updateRevision": "new"});
    assert_eq!(said(Platform::Plain, &all), "");
    all["pods"][2]["metadata"]["labels"]["controller-revision-hash"] = json!("old");
    assert!(said(Platform::Plain, &all).ends_with("It will restart db-2."));
    all["set"]["spec"] = json!({"updateStrategy": {"type": "OnDelete"}});
    assert_eq!(said(Platform::Plain, &all), "");
    assert!(said(Platform::Plain, &objects(&[("db", json!({POD_NAME_LABEL: "db-0"}))])).contains("may undo a drain"));
}

#[test]
fn the_operators_maxscale_holds_the_primary() {
    let needs = |spec: Value| hazards::of(&site(operator(json!({"spec": spec})), &objects(&[]))).needs_maxscale;
    assert_eq!([json!({}), json!({"maxScaleRef": {"name": "m"}})].map(needs), [false, true]);
}

#[test]
fn a_field_of_a_kubeconfig_is_honoured_or_named() {
    let login = |user: Value| {
        let cluster = json!({"server": "https://k", "insecure-skip-tls-verify": true, "tls-server-name": "api"});
        let config = json!({"current-context": "live", "clusters": [{"cluster": cluster}], "users": [{"user": user}]});
        Login::of_kubeconfig(&config, Duration::from_secs(1))
    };
    let read = login(json!({"as": "dba", "auth-provider": {}})).unwrap();
    assert_eq!(
        (read.context.as_deref(), &read.impersonation[..]),
        (Some("live"), &[("Impersonate-User", "dba".into())][..])
    );
    assert_eq!(read.unused[..2], ["`tls-server-name`", "`auth-provider`"]);

    let pem = |kind: &str| BASE64_STANDARD.encode(format!("-----BEGIN {kind}-----\nAAAA\n-----END {kind}-----\n"));
    for (user, words) in [
        (json!({"exec": {"command": "true", "interactiveMode": "Always"}}), "interactiveMode"),
        (json!({"client-certificate-data": pem("CERTIFICATE"), "client-key-data": pem("PRIVATE KEY")}), "version 3"),
    ] {
        assert!(login(user).is_err_and(|why| why.contains(words)), "{words}");
    }
}

#[test]
fn an_operator_that_kills_long_statements_is_a_hazard() {
    for enabled in [true, false] {
        let resource = json!({"spec": {"maintenance": {"enabled": enabled, "drainConnections": true}}});
        let found = hazards::of(&site(operator(resource), &objects(&[]))).found;
        assert_eq!(found.iter().any(|hazard| hazard.saw.contains("drainConnections")), enabled);
    }
}
