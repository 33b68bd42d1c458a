"""The objects of the three platforms, and stand-ins for the kubelet and mariadb-operator. They probe every second, not every ten."""

import threading
import time
from pathlib import Path

import pymysql
from rig import PODS, addresses, api, is_synced, kubectl, until

POD_NAME = "statefulset.kubernetes.io/pod-name"
APP = {"app": "db"}
SERVING = {**APP, "galera-serving": "true"}
PORTS = [{"name": "mysql", "port": 3306}]
JOB = Path(__file__).resolve().parents[2] / "fixtures/kubernetes/job.yaml"


def define_mariadb():
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1alpha1", "served": True, "storage": True, "schema": schema}
    spec = {"group": "k8s.mariadb.com", "scope": "Namespaced", "names": {"plural": "mariadbs", "kind": "MariaDB"}, "versions": [version]}
    api("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": {"name": "mariadbs.k8s.mariadb.com"}, "spec": spec})
    until("the MariaDB kind", lambda: api("GET", "/apis/k8s.mariadb.com/v1alpha1/mariadbs"))


class Platform:
    """One namespace with the StatefulSet `db`."""

    def __init__(self, name):
        self.name, self.failures, self.fewest, self.ended = name, dict.fromkeys(PODS, 0), {}, threading.Event()
        self.core = f"/api/v1/namespaces/{name}"
        self.slices = f"/apis/discovery.k8s.io/v1/namespaces/{name}/endpointslices"
        self.resource = f"/apis/k8s.mariadb.com/v1alpha1/namespaces/{name}/mariadbs/db"
        api("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        owner = {"operator": ("k8s.mariadb.com/v1alpha1", "MariaDB"), "openstack": ("mariadb.openstack.org/v1beta1", "Galera")}.get(name)
        owned = {"ownerReferences": [{"apiVersion": owner[0], "kind": owner[1], "name": "db", "uid": "1"}] if owner else []}
        primary = {**APP, POD_NAME: "db-0"}
        selectors = {"plain": {"db": SERVING}, "openstack": {"db": primary}, "operator": {"db": APP, "db-primary": primary, "db-secondary": None}}
        self.cluster_ips = {}
        for service, selector in selectors[name].items():
            body = {"metadata": {"name": service, **owned}, "spec": {"selector": selector, "ports": PORTS}}
            self.cluster_ips[service] = api("POST", f"{self.core}/services", body)["spec"]["clusterIP"]
        headless = {"selector": APP, "ports": PORTS, "clusterIP": "None", "publishNotReadyAddresses": True}
        api("POST", f"{self.core}/services", {"metadata": {"name": "db-internal"}, "spec": headless})
        container = {"name": "mariadb", "image": "mariadb", "livenessProbe": {"exec": {"command": ["probe"]}}}
        template = {"metadata": {"labels": SERVING if name == "plain" else APP}, "spec": {"nodeName": "node1", "containers": [container]}}
        spec = {"replicas": 3, "serviceName": "db-internal", "podManagementPolicy": "Parallel", "selector": {"matchLabels": APP}, "template": template}
        api("POST", f"/apis/apps/v1/namespaces/{name}/statefulsets", {"metadata": {"name": "db", **owned}, "spec": spec})
        if name == "operator":
            body = {"apiVersion": "k8s.mariadb.com/v1alpha1", "kind": "MariaDB", "metadata": {"name": "db"}}
            api("POST", self.resource.removesuffix("/db"), {**body, "spec": {"galera": {"primary": {"podIndex": 0}}}})
            metadata = {"name": "db-secondary", "labels": {"kubernetes.io/service-name": "db-secondary"}}
            api("POST", self.slices, {"metadata": metadata, "addressType": "IPv4", "ports": PORTS, "endpoints": []})
        kubectl(f"-n {name} create -f {JOB}")

    def __enter__(self):
        self.ended.clear()
        self.threads = [threading.Thread(target=self.repeat, args=pair, daemon=True) for pair in [(self.probe, 1), (self.count, 0.15)]]
        if self.name == "operator":
            self.threads.append(threading.Thread(target=self.repeat, args=(self.reconcile, 0.4), daemon=True))
        for thread in self.threads:
            thread.start()
        whole = {"plain": {"db": 3}, "openstack": {"db": 1}, "operator": {"db": 3, "db-primary": 1, "db-secondary": 2}}
        until("all endpoints", lambda: self.endpoints() == whole[self.name])
        time.sleep(3)
        self.fewest = {}
        return self

    def __exit__(self, *_):
        self.ended.set()
        for thread in self.threads:
            thread.join()

    def repeat(self, work, every):
        while not self.ended.wait(every):
            try:
                work()
            except OSError:
                pass  # The API server is away, or an object has gone. The next turn sees it.

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in api("GET", f"{self.core}/pods")["items"]}

    def probe(self):
        for name, pod in self.pods().items():
            try:
                # A chart's probe only asks whether the server answers.
                passed = is_synced(name) or self.name == "plain"
            except (OSError, pymysql.Error):
                passed = False
            self.failures[name] = 0 if passed else self.failures[name] + 1
            ready = passed or is_ready(pod) and self.failures[name] < 3
            if (ready, addresses[name]) != (is_ready(pod), pod["status"].get("podIP")):
                status = {"phase": "Running", "podIP": addresses[name], "podIPs": [{"ip": addresses[name]}]}
                api("PATCH", f"{self.core}/pods/{name}/status", {"status": {**status, "conditions": [{"type": "Ready", "status": str(ready)}]}})

    def reconcile(self):
        primary = f"db-{api('GET', self.resource)['spec']['galera']['primary']['podIndex']}"
        api("PATCH", f"{self.core}/services/db-primary", {"spec": {"selector": {POD_NAME: primary}}})
        endpoints = [
            {"addresses": [addresses[name]], "targetRef": {"kind": "Pod", "name": name}, "conditions": {"ready": is_ready(pod)}}
            for name, pod in self.pods().items()
            if name != primary
        ]
        api("PATCH", f"{self.slices}/db-secondary", {"endpoints": endpoints})

    def endpoints(self):
        counts = dict.fromkeys(self.cluster_ips, 0)
        for one in api("GET", self.slices)["items"]:
            if (service := one["metadata"]["labels"]["kubernetes.io/service-name"]) in counts:
                counts[service] += sum(endpoint["conditions"]["ready"] for endpoint in one["endpoints"] or [])
        return counts

    def count(self):
        for service, count in self.endpoints().items():
            self.fewest[service] = min(count, self.fewest.get(service, count))

    def state(self):
        """What a run has to leave as it was."""
        selectors = {one["metadata"]["name"]: one["spec"].get("selector") for one in api("GET", f"{self.core}/services")["items"]}
        labels = {name: pod["metadata"]["labels"] for name, pod in self.pods().items()}
        return selectors, labels, self.name == "operator" and api("GET", self.resource)["spec"], self.endpoints(), all(map(is_synced, PODS))


def is_ready(pod):
    return any(one["type"] == "Ready" and one["status"] == "True" for one in pod["status"].get("conditions", []))
