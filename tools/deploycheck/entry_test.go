package deploycheck

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// entryValues enables the entry, with more of its own values and of the top level.
func entryValues(entry, others string) string {
	return "{kafka: {enabled: true, entry: {enabled: true, " + entry + "}}, " + others + "}"
}

// entryWriter returns the rendered writer in a zone, and its command line.
func entryWriter(t *testing.T, rendered map[string]string) (*pod, commandLine) {
	t.Helper()
	files := manifestFiles(t)
	files["config.yaml"], files["writer.yaml"] = rendered["config.yaml"], rendered["writer.yaml"]+"---"+rendered["kafka-entry.yaml"]
	objects, f := decode(files)
	if len(f) > 0 {
		t.Fatal(f)
	}
	objects.checkRelations(&f)
	w := &objects.workloads[slices.IndexFunc(objects.workloads, func(w workload) bool { return w.kind == "StatefulSet" })]
	w.pod.Labels[corev1.LabelTopologyZone] = "a"
	p, container := &pod{cluster: objects, workload: w, bin: product(t), routes: served(t), dir: t.TempDir()}, &w.pod.Spec.Containers[0]
	line := p.commandLine(&f, container, p.mounted(&f, container), 0)
	if len(f) > 0 {
		t.Fatal(f)
	}
	return p, line
}

// TestEntryServiceMatchesTheWriters compares the Service and the policy with the binary's settings.
func TestEntryServiceMatchesTheWriters(t *testing.T) {
	t.Parallel()
	for kind, c := range map[corev1.ServiceType]struct{ values, advertised, window string }{
		// A null removes the default, as helm upgrade --reuse-values does.
		"ClusterIP":    {"type: null, shards: null, trafficPolicy: null, annotations: null, relayWindow: 100ms", "strandline-entry.strandline.svc:9500", "100ms"},
		"LoadBalancer": {"type: LoadBalancer, host: k.example.com, port: 9092, shards: 6, sourceRanges: [10.0.0.0/8]", "k.example.com:9092", "0s"},
		"NodePort":     {"type: NodePort, host: 192.0.2.1", "192.0.2.1:30000", "0s"},
	} {
		files := render(t, entryValues(c.values, "zones: {enabled: true}, networkPolicy: {enabled: true}"), "--kube-version=1.35.0")
		p, line := entryWriter(t, files)
		k, err := inForce(p.bin, line)
		if err != nil {
			t.Fatal(err)
		}
		var f faults
		s := p.cluster.service("strandline-entry")
		if got, window := k["kafka-entry-advertise"].value, k.duration("kafka-relay-window").String(); got != c.advertised || window != c.window || s.Spec.Type != kind {
			f.add(s.Name, "is a %s at %s with the window %s", s.Spec.Type, got, window)
		}
		if s.Spec.PublishNotReadyAddresses || k.duration("drain-delay") == 0 {
			f.add(s.Name, "sends clients to a writer that has closed its ports")
		}
		if probe := p.pod.Spec.Containers[0].ReadinessProbe; probe.PeriodSeconds != 1 || probe.FailureThreshold < 15 {
			f.add(s.Name, "loses all writers in a short pause, or gets them back late")
		}
		p.checkPorts(&f, &p.pod.Spec.Containers[0], k)
		p.checkEntryPorts(&f, s, k)
		p.checkEntryPolicy(&f, s, object[networkingv1.NetworkPolicy](t, files["networkpolicy.yaml"], "NetworkPolicy").Spec.Ingress)
		if len(f) > 0 {
			t.Error(kind, f)
		}
	}
}

// checkEntryPorts checks that each advertised port leads to the listener of the same shard.
func (p *pod) checkEntryPorts(f *faults, s *corev1.Service, k knobs) {
	if shards := k["kafka-entry-shards"].value; fmt.Sprint(len(s.Spec.Ports)-1) != shards {
		f.add(s.Name, "has %d ports for %s shards", len(s.Spec.Ports), shards)
	}
	for i, port := range s.Spec.Ports {
		outside, inside := port.Port, containerPort(p.workload, port.TargetPort)
		if s.Spec.Type == corev1.ServiceTypeNodePort {
			outside = port.NodePort
		}
		advertised := strings.HasSuffix(k["kafka-entry-advertise"].value, fmt.Sprint(":", int(outside)-i))
		if !advertised || k["kafka-entry"].value != fmt.Sprint("0.0.0.0:", int(inside)-i) {
			f.add(s.Name, "leads from port %d to %d", outside, inside)
		}
		if port.TargetPort.StrVal == "" {
			f.add(s.Name, "port %d also leads to pods that do not serve it yet", outside)
		}
	}
}

// checkEntryPolicy checks that the policy admits exactly the pod's ports, and everybody only to an exposed entry.
func (p *pod) checkEntryPolicy(f *faults, s *corev1.Service, rules []networkingv1.NetworkPolicyIngressRule) {
	got, want := map[int32]bool{}, map[int32]bool{}
	for _, rule := range rules {
		for _, r := range rule.Ports {
			for port := r.Port.IntVal; port <= *cmp.Or(r.EndPort, &r.Port.IntVal); port++ {
				got[port] = got[port] || len(rule.From) == 0
			}
		}
	}
	for _, port := range p.pod.Spec.Containers[0].Ports {
		want[port.ContainerPort] = false
	}
	for _, port := range s.Spec.Ports {
		want[containerPort(p.workload, port.TargetPort)] = s.Spec.Type != corev1.ServiceTypeClusterIP
	}
	if !maps.Equal(got, want) {
		f.add("network policy", "open to all, by port: %v, want %v", got, want)
	}
}

func TestExposedEntryIsProtected(t *testing.T) {
	t.Parallel()
	const entry = "type: LoadBalancer, host: k.example.com, sourceRanges: [10.0.0.0/8], trafficPolicy: Local, annotations: {scheme: internal}"
	p, line := entryWriter(t, render(t, entryValues(entry, "settings: {allow-remote: true}")))
	s := p.cluster.service("strandline-entry")
	if !slices.Equal(s.Spec.LoadBalancerSourceRanges, []string{"10.0.0.0/8"}) || s.Spec.ExternalTrafficPolicy != "Local" {
		t.Errorf("admits %v with the policy %s", s.Spec.LoadBalancerSourceRanges, s.Spec.ExternalTrafficPolicy)
	}
	if s.Annotations["scheme"] != "internal" || s.Annotations["external-dns.kubernetes.io/hostname"] != "k.example.com" {
		t.Errorf("has the annotations %v", s.Annotations)
	}
	line.args = append(line.args, "--token-file=")
	if _, err := inForce(p.bin, line); err == nil || !strings.Contains(err.Error(), "--kafka-entry") {
		t.Errorf("without tokens: got %v, want an error that names --kafka-entry", err)
	}
}

func TestEntryPrefersTheClientsZone(t *testing.T) {
	t.Parallel()
	for version, want := range map[string][2]string{
		"1.30.9":       {"", "Auto"},
		"1.31.0-eks-1": {"PreferClose", ""},
		"1.35.0-gke.1": {"PreferSameZone", ""},
	} {
		s := object[corev1.Service](t, render(t, entryValues("", ""), "--kube-version", version)["kafka-entry.yaml"], "Service")
		if got := [2]string{*orDefault(s.Spec.TrafficDistribution, ""), s.Annotations[corev1.AnnotationTopologyMode]}; got != want {
			t.Errorf("Kubernetes %s: the distribution and topology mode are %q, want %q", version, got, want)
		}
	}
}

func TestChartRefusesImpossibleEntries(t *testing.T) {
	t.Parallel()
	const nodes, relay = "type: NodePort, host: a, ", "relayWindow: 100ms"
	for _, c := range []struct{ values, named string }{
		{"kafka: {entry: {enabled: true}}", "kafka.enabled"},
		{"kafka: {entry: {relayWindow: 100ms}}", "kafka.entry.enabled"},
		{"settings: {writer: {kafka-relay-window: 100ms}}", "kafka-relay-window"},
		{entryValues("type: NodePort", ""), "kafka.entry.host"},
		{entryValues("host: 'a:9092'", ""), "host"},
		{entryValues("type: LoadBalancer, host: a", ""), "kafka.entry.sourceRanges"},
		{entryValues(nodes+"sourceRanges: [10.0.0.0/8]", ""), "kafka.entry.sourceRanges"},
		{entryValues("trafficPolicy: Local", ""), "kafka.entry.type"},
		{entryValues("shards: 3", ""), "kafka.entry.shards"},
		{entryValues("port: 65504", ""), "kafka.entry.port"},
		{entryValues(nodes, "service: {type: NodePort, nodePort: 30032}"), "service.nodePort"},
		{"kafka: {enabled: true, external: {enabled: true, type: NodePort, domain: a}, entry: {enabled: true, " + nodes + "port: 30943}}", "kafka.external.nodePort"},
		{entryValues("", "settings: {drain-delay: null}"), "drain-delay"},
		{entryValues("", "settings: {writer: {drain-delay: 0s}}"), "drain-delay"},
		{entryValues("relayWindow: 2s", "zones: {enabled: true, byOrdinal: [a, b, c]}"), "relayWindow"},
		{entryValues(relay, ""), "zones.enabled"},
		{entryValues(relay, "zones: {enabled: true}"), "strandline-writer-0"},
		{entryValues(relay, "zones: {enabled: true, byOrdinal: [a, b]}"), "strandline-writer-2"},
	} {
		if _, err := helm(t, c.values, "template", "strandline", chart, "--kube-version=1.34.0"); err == nil || !strings.Contains(err.Error(), c.named) {
			t.Errorf("%s: got %v, want an error that names %s", c.values, err, c.named)
		}
	}
}

// clusterWithEntry is a mock cluster in which the release has an entry for so many shards.
func clusterWithEntry(t *testing.T, shards int) []string {
	t.Helper()
	ports := []string{`{"name": "entry"}`}
	for i := range shards {
		ports = append(ports, fmt.Sprintf(`{"name": "shard-%d"}`, i))
	}
	service := `{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "strandline-entry"}, "spec": {"ports": [` + strings.Join(ports, ",") + `]}}`
	return mockCluster(t, "", map[string]string{"/api/v1/namespaces/strandline/services/strandline-entry": service})
}

func TestDefaultEntryPorts(t *testing.T) {
	t.Parallel()
	const balancer = "type: LoadBalancer, host: k.example.com, sourceRanges: [10.0.0.0/8]"
	upgrade := func(cluster []string) []string { return append(cluster, "--is-upgrade") }
	for name, c := range map[string]struct {
		entry, others string
		flags         []string
		shards        int
	}{
		"inside the cluster":          {shards: 32},
		"new load balancer":           {entry: balancer, shards: 16},
		"many writers":                {entry: balancer, others: "writer: {replicas: 9}", shards: 32},
		"upgrade from 0.5.0":          {entry: balancer, flags: upgrade(clusterWithEntry(t, 32)), shards: 32},
		"upgrade of a new release":    {entry: balancer, flags: upgrade(clusterWithEntry(t, 16)), shards: 16},
		"upgrade that adds the entry": {entry: balancer, flags: upgrade(clusterWithPod(t, "strandline")), shards: 16},
		"upgrade without a cluster":   {entry: balancer, flags: upgrade(nil), shards: 32},
		"upgrade with a value":        {entry: balancer + ", shards: 8", flags: upgrade(clusterWithEntry(t, 32)), shards: 8},
	} {
		files := render(t, entryValues(c.entry, c.others), c.flags...)
		ports := object[corev1.Service](t, files["kafka-entry.yaml"], "Service").Spec.Ports
		flag := fmt.Sprint("--kafka-entry-shards=", c.shards)
		if len(ports) != c.shards+1 || !strings.Contains(files["writer.yaml"], flag) {
			t.Errorf("%s: %d ports, want %d and %s", name, len(ports), c.shards+1, flag)
		}
	}
}
