package deploycheck

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// TestWritersAdvertiseTheirOwnServices asks the binary for each pod's external address.
func TestWritersAdvertiseTheirOwnServices(t *testing.T) {
	t.Parallel()
	var previous corev1.PodTemplateSpec
	for kind, values := range map[corev1.ServiceType]string{"LoadBalancer": "sourceRanges: [10.0.0.0/8]", "NodePort": "type: NodePort"} {
		files := manifestFiles(t)
		maps.Copy(files, render(t, "{settings: {allow-remote: true}, kafka: {enabled: true, external: {enabled: true, domain: example.com, "+values+"}}}"))
		files["writer.yaml"] += "---" + files["kafka-external.yaml"]
		delete(files, "kafka-external.yaml")
		objects, f := decode(files)
		if len(f) > 0 {
			t.Fatal(f)
		}
		if pod := podTemplates(t, files)["writer"]; reflect.DeepEqual(previous, pod) {
			t.Error("other addresses do not restart the writers")
		} else {
			previous = pod
		}
		objects.checkService(&f, objects.service("strandline-kafka"))
		for ordinal := range int32(3) {
			w := objects.workloads[slices.IndexFunc(objects.workloads, func(w workload) bool { return w.kind == "StatefulSet" })]
			w.pod = *w.pod.DeepCopy()
			p, container := &pod{cluster: objects, workload: &w, bin: product(t), routes: served(t), dir: t.TempDir()}, &w.pod.Spec.Containers[0]
			name, config := fmt.Sprint(w.name, "-", ordinal), &container.VolumeMounts[0]
			config.SubPath = strings.ReplaceAll(config.SubPathExpr, "$(POD_NAME)", name)
			mounted := p.mounted(&f, container)
			w.pod.Annotations[settingsAnnotation] = mounted[config.MountPath].text
			line := p.commandLine(&f, container, mounted, ordinal)
			k, err := inForce(p.bin, line)
			if err != nil {
				t.Fatal(err)
			}
			p.checkPorts(&f, container, k)
			p.checkEncrypted(&f, k)
			p.checkExec(&f, line, k)
			s := objects.service(fmt.Sprint("strandline-kafka-", ordinal))
			for _, key := range []string{"external-dns.alpha.kubernetes.io/hostname", "external-dns.kubernetes.io/hostname"} {
				if got := s.Annotations[key]; got != s.Name+".example.com" {
					f.add(s.Name, "has %s=%q", key, got)
				}
			}
			port := s.Spec.Ports[0]
			if got, want := k["kafka-external-advertise"].value, fmt.Sprint(s.Name, ".example.com:", cmp.Or(port.NodePort, port.Port)); got != want {
				f.add(name, "advertises %s, want %s", got, want)
			}
			if s.Spec.Selector[appsv1.StatefulSetPodNameLabel] != name || !s.Spec.PublishNotReadyAddresses || k["kafka-external"].value != fmt.Sprint("0.0.0.0:", containerPort(&w, port.TargetPort)) {
				f.add(s.Name, "does not always lead to the external listener of %s", name)
			}
			if s.Spec.Type != kind || (len(s.Spec.LoadBalancerSourceRanges) == 0) != (kind == "NodePort") {
				f.add(s.Name, "is a %s for %v", s.Spec.Type, s.Spec.LoadBalancerSourceRanges)
			}
		}
		if len(f) > 0 {
			t.Error(kind, f)
		}
	}
}

func TestNetworkPolicyOpensOnlyTheExternalListenerToAll(t *testing.T) {
	t.Parallel()
	files := render(t, "{networkPolicy: {enabled: true, clients: []}, kafka: {enabled: true, external: {enabled: true, domain: a, type: NodePort}}}")
	got, want := map[int32]bool{}, map[int32]bool{}
	for _, rule := range object[networkingv1.NetworkPolicy](t, files["networkpolicy.yaml"], "NetworkPolicy").Spec.Ingress {
		for _, p := range rule.Ports {
			got[p.Port.IntVal] = len(rule.From) == 0
		}
	}
	for _, p := range podTemplates(t, files)["writer"].Spec.Containers[0].Ports {
		want[p.ContainerPort] = p.Name == "kafka-external"
	}
	if !maps.Equal(got, want) {
		t.Errorf("open to all, by port: %v, want %v", got, want)
	}
}
