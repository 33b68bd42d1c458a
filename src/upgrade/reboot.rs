//! Whether the nodes' hosts may be rebooted: what else would go down with them.

use super::check_names::{Check, Subject};

pub(super) fn checks(subject: &Subject) -> Vec<Check> {
    if !subject.target.reboot {
        return Vec::new();
    }
    let balancers = Vec::from_iter(subject.pending.iter().filter_map(|node| {
        let boot = subject.around.boots.get(node)?.as_ref().ok().filter(|boot| !boot.balancers.is_empty())?;
        Some(format!("{} on the host of {node}", boot.balancers.join(" and ")))
    }));
    let mut checks = vec![hosts_can_reboot(subject)];
    if !balancers.is_empty() {
        let text = format!(
            "A reboot also ends {}. Clients of such a load balancer lose their connections to all nodes.",
            balancers.join(", ")
        );
        checks.push(Check::fail("balancer-on-host", text).acceptable());
    }
    checks
}

fn hosts_can_reboot(subject: &Subject) -> Check {
    let (code, boots) = ("reboot", &subject.around.boots);
    for (node, boot) in boots.iter().filter(|(node, _)| subject.pending.contains(node)) {
        let boot = match boot {
            Ok(boot) => boot,
            Err(why) => return Check::unseen(code, why.clone()),
        };
        if let Err(why) = boot.refuse_own_host(node) {
            return Check::fail(code, why);
        }
        let mut others = boots.iter().filter(|(other, _)| *other != node);
        if let Some((other, _)) = others.find(|(_, it)| it.as_ref().is_ok_and(|it| it.id == boot.id)) {
            return Check::fail(code, format!("{node} and {other} share a host: its reboot would stop both."));
        }
    }
    Check::pass(code, "Each node has a host of its own, and `schema` runs on none that is rebooted.")
}
