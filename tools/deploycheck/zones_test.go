package deploycheck

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestWritersGetTheirZones asks the binary for each pod's zone. Before Kubernetes 1.35, pods have no label.
func TestWritersGetTheirZones(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		zones        string
		labels, want [3]string
	}{
		{"{}", [3]string{"a", "b", "c"}, [3]string{}},
		{"{enabled: true}", [3]string{"b", "a", ""}, [3]string{"b", "a", ""}},
		{"{enabled: true, byOrdinal: [c, '1']}", [3]string{}, [3]string{"c", "1", ""}},
	} {
		files := manifestFiles(t)
		maps.Copy(files, render(t, "{kafka: {enabled: true}, zones: "+c.zones+"}"))
		objects, f := decode(files)
		if len(f) > 0 {
			t.Fatal(f)
		}
		for ordinal, want := range c.want {
			w := objects.workloads[slices.IndexFunc(objects.workloads, func(w workload) bool { return w.kind == "StatefulSet" })]
			w.pod = *w.pod.DeepCopy()
			w.pod.Labels[corev1.LabelTopologyZone] = c.labels[ordinal]
			p, container := &pod{cluster: objects, workload: &w, bin: product(t), dir: t.TempDir()}, &w.pod.Spec.Containers[0]
			config := &container.VolumeMounts[0]
			config.SubPath += strings.ReplaceAll(config.SubPathExpr, "$(POD_NAME)", fmt.Sprint(w.name, "-", ordinal))
			mounted := p.mounted(&f, container)
			if !strings.HasPrefix(mounted[config.MountPath].text, w.pod.Annotations[settingsAnnotation]) {
				t.Errorf("%s: pod %d lacks the shared settings", c.zones, ordinal)
			}
			w.pod.Annotations[settingsAnnotation] = mounted[config.MountPath].text
			line := p.commandLine(&f, container, mounted, int32(ordinal))
			k, err := inForce(p.bin, line)
			if p.checkExec(&f, line, k); err != nil || len(f) > 0 || k["zone"].value != want {
				t.Errorf("%s: pod %d has the zone %q, want %q: %v %v", c.zones, ordinal, k["zone"].value, want, err, f)
			}
		}
	}
}

func TestZonesSpreadAndRestartOnlyWriters(t *testing.T) {
	t.Parallel()
	before := podTemplates(t, render(t, "zones: {enabled: true, byOrdinal: [a, b]}"))
	for role, after := range podTemplates(t, render(t, "zones: {enabled: true, byOrdinal: [a, b, c]}")) {
		spread := slices.ContainsFunc(after.Spec.TopologySpreadConstraints, func(c corev1.TopologySpreadConstraint) bool {
			return c.TopologyKey == corev1.LabelTopologyZone && c.MaxSkew == 1 && maps.Equal(c.LabelSelector.MatchLabels, after.Labels)
		})
		if restarts, want := !reflect.DeepEqual(before[role], after), role == "writer"; restarts != want || spread != want {
			t.Errorf("the %s restarts: %t, and is spread: %t; want %t", role, restarts, spread, want)
		}
	}
}
