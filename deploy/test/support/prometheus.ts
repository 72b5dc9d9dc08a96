/** Prometheus in a box with Kubernetes. Neither Debian nor conda-forge has its Operator, so this file stands in for that. */
import { onTestFinished } from "vitest";

import type { Box } from "./box.js";

/** Lets the API store the Operator's objects, without checking them. */
export async function defineResources(box: Box): Promise<void> {
  const schema = { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } };
  const items = ["ServiceMonitor", "PrometheusRule"].map((kind) => {
    const [group, plural] = ["monitoring.coreos.com", `${kind.toLowerCase()}s`];
    const spec = { group, scope: "Namespaced", names: { kind, plural }, versions: [{ name: "v1", served: true, storage: true, schema }] };
    return { apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: { name: `${plural}.${group}` }, spec };
  });
  box.write("/root/resources.json", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await box.shell("kubectl apply --filename resources.json && kubectl wait --for condition=Established --filename resources.json");
}

/** Follows the ServiceMonitor and the PrometheusRule `name` until the test ends. Returns a function that lists the labels of a query's results. */
export async function startPrometheus(box: Box, name: string): Promise<(query: string) => Promise<Record<string, string>[]>> {
  const [monitor, rules] = JSON.parse(await box.shell(`kubectl get servicemonitor/${name} prometheusrule/${name} --output json`)).items;
  const [{ port, interval, relabelings }] = monitor.spec.endpoints;
  const keep = (label: string, regex: unknown) => ({
    action: "keep",
    source_labels: [`__meta_kubernetes_${label.replace(/\W/g, "_")}`],
    regex,
  });
  const job = {
    job_name: "serviceMonitor",
    scrape_interval: interval,
    kubernetes_sd_configs: [{ role: "endpoints", kubeconfig_file: "/root/.kube/config" }],
    relabel_configs: [
      keep("namespace", monitor.metadata.namespace),
      keep("endpoint_port_name", port),
      ...Object.entries(monitor.spec.selector.matchLabels).map(([label, value]) => keep(`service_label_${label}`, value)),
      ...relabelings.map(({ targetLabel, sourceLabels, ...rest }: Record<string, unknown>) => {
        return { ...rest, target_label: targetLabel, source_labels: sourceLabels };
      }),
    ],
  };
  box.write("/root/rules.json", JSON.stringify(rules.spec));
  box.write(
    "/root/prometheus.json",
    JSON.stringify({ global: { evaluation_interval: "2s" }, rule_files: ["rules.json"], scrape_configs: [job] }),
  );
  await box.shell("promtool check config prometheus.json");
  const flags = "--config.file prometheus.json --storage.tsdb.path /var/lib/prometheus --web.listen-address 127.0.0.1:9090";
  const process = await box.shell(`prometheus ${flags} >/var/log/prometheus.log 2>&1 & echo $!`);
  onTestFinished(async () => void (await box.shell(`kill ${process}`)));
  return async (query) => {
    const { data } = JSON.parse(await box.network.get(`http://127.0.0.1:9090/api/v1/query?${new URLSearchParams({ query })}`));
    return data.result.map(({ metric }: { metric: Record<string, string> }) => metric);
  };
}
