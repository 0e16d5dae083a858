package deploycheck

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
)

// releasedManifests is the commit of 0.2.0.
const releasedManifests = "59c419ed"

// TestReleasedClusterUpgradesInPlace compares what Kubernetes cannot change, and the secrets that a pod needs to start.
func TestReleasedClusterUpgradesInPlace(t *testing.T) {
	t.Parallel()
	files := map[string]string{}
	for _, name := range []string{kustomization, "namespace.yaml", "config.yaml", "auditor.yaml", "reader.yaml", "writer.yaml", "README.md"} {
		text, err := exec.Command("git", "show", releasedManifests+":deploy/kubernetes/"+name).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		files[name] = string(text)
	}
	files[readme] = files["README.md"]
	old, oldFaults := decode(files)
	now, nowFaults := decode(manifestFiles(t))
	if len(oldFaults)+len(nowFaults) > 0 {
		t.Fatal(oldFaults, nowFaults)
	}

	for _, was := range old.workloads {
		i := slices.IndexFunc(now.workloads, func(w workload) bool { return w.name == was.name })
		if i < 0 {
			t.Fatalf("%s is gone", was.name)
		}
		is := now.workloads[i]
		for _, v := range is.pod.Spec.Volumes {
			if s := v.Secret; s != nil && !*orDefault(s.Optional, false) && !slices.Equal(old.secrets[s.SecretName], now.secrets[s.SecretName]) {
				t.Errorf("%s needs the secret %s with the keys %v", is.name, s.SecretName, now.secrets[s.SecretName])
			}
		}
		if !reflect.DeepEqual(was.pod.Spec.Containers[0].EnvFrom, is.pod.Spec.Containers[0].EnvFrom) {
			t.Errorf("%s takes its variables from another secret", is.name)
		}
		is.pod, is.replicas = was.pod, was.replicas // all that may change
		if !reflect.DeepEqual(was, is) {
			t.Errorf("%s changes its kind, selector, policy, service or volume claims", is.name)
		}
	}
	for _, was := range old.services {
		if is := now.service(was.Name); is == nil || is.Spec.ClusterIP != was.Spec.ClusterIP || !reflect.DeepEqual(is.Spec.Ports, was.Spec.Ports) {
			t.Errorf("the Service %s is gone or has other addresses", was.Name)
		}
	}
}

// resourceList is the discovery document of an API group.
func resourceList(groupVersion string, kinds ...string) string {
	var resources []string
	for _, kind := range kinds {
		resources = append(resources, fmt.Sprintf(`{"name": "%ss", "kind": %q, "namespaced": true, "verbs": ["get", "list"]}`, strings.ToLower(kind), kind))
	}
	return fmt.Sprintf(`{"groupVersion": %q, "resources": [%s]}`, groupVersion, strings.Join(resources, ","))
}

// clusterWithPod returns the flags that point Helm at a mock API server, whose only pod has this name label.
func clusterWithPod(t *testing.T, label string) []string {
	t.Helper()
	pods := ""
	if label != "" {
		pods = fmt.Sprintf(`{"metadata": {"name": "a", "labels": {"app.kubernetes.io/name": %q}}}, {"metadata": {"name": "b"}}`, label)
	}
	return mockCluster(t, pods, nil)
}

// mockCluster is clusterWithPod for any pods, and for further objects by path.
func mockCluster(t *testing.T, pods string, objects map[string]string) []string {
	t.Helper()
	responses := map[string]string{
		"/version": `{"major": "1", "minor": "34", "gitVersion": "v1.34.0"}`,
		"/api":     `{"versions": ["v1"]}`,
		"/apis": `{"groups": [{"name": "apps", "versions": [{"groupVersion": "apps/v1", "version": "v1"}]},
			{"name": "policy", "versions": [{"groupVersion": "policy/v1", "version": "v1"}]}]}`,
		"/api/v1":                            resourceList("v1", "Pod", "Service", "ServiceAccount", "ConfigMap"),
		"/apis/apps/v1":                      resourceList("apps/v1", "Deployment", "StatefulSet"),
		"/apis/policy/v1":                    resourceList("policy/v1", "PodDisruptionBudget"),
		"/api/v1/namespaces/strandline/pods": `{"apiVersion": "v1", "kind": "PodList", "items": [` + pods + `]}`,
	}
	maps.Copy(responses, objects)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, known := responses[r.URL.Path]
		if !known {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	config := filepath.Join(t.TempDir(), "kubeconfig")
	text := fmt.Sprintf("current-context: mock\ncontexts: [{name: mock, context: {cluster: mock}}]\nclusters: [{name: mock, cluster: {server: %q}}]\n", server.URL)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--kubeconfig", config, "--dry-run=server", "--disable-openapi-validation"}
}

// TestMirrorValues includes the values of release 0.6.0, which helm upgrade --reuse-values keeps.
func TestMirrorValues(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"{}":                          "",
		"mirror: {enable: onInstall}": "",
		"mirror: {enable: never}":     "mirror",
		`mirror: {minAck: ""}`:        "min-ack",
	} {
		for _, flags := range [][]string{nil, {"--is-upgrade"}} {
			files := render(t, values, flags...)
			var leftOff string
			for _, arg := range podTemplates(t, files)["writer"].Spec.Containers[0].Args {
				if value, ok := strings.CutPrefix(arg, "--leave-off="); ok {
					leftOff += value
				}
			}
			if leftOff != want {
				t.Errorf("%s %v: the writers leave %q off, want %q", values, flags, leftOff, want)
			}
			for name, text := range files {
				if strings.Contains(text, "helm.sh/hook") {
					t.Errorf("%s %v: %s has a set-up step", values, flags, name)
				}
			}
		}
	}
}

func TestMinAckHook(t *testing.T) {
	t.Parallel()
	const values, file = "mirror: {minAck: shared}", "min-ack.yaml"
	files := render(t, values)
	job := object[batchv1.Job](t, files[file], "Job").Spec.Template
	writer := podTemplates(t, files)["writer"]
	c := job.Spec.Containers[0]
	if !reflect.DeepEqual(job.Spec.Volumes, writer.Spec.Volumes) || !reflect.DeepEqual(c.EnvFrom, writer.Spec.Containers[0].EnvFrom) {
		t.Error("the hook lacks the writers' settings or credentials")
	}
	if reflect.DeepEqual(job.Labels, writer.Labels) {
		t.Error("the hook's pod counts as a writer")
	}
	if _, hook := render(t, values, "--is-upgrade")[file]; hook {
		t.Error("an upgrade changes the minimum acknowledgement")
	}
	help, err := exec.Command(product(t), append(c.Args, "--help")...).CombinedOutput()
	if err != nil || !slices.Contains(c.Args, "shared") || !strings.Contains(string(help), "strandline min-ack [") {
		t.Errorf("%v: %v\n%s", c.Args, err, help)
	}
}

func TestCatalogFailoverHook(t *testing.T) {
	t.Parallel()
	const file = "catalog-failover.yaml"
	if _, hook := render(t, "{}")[file]; hook {
		t.Error("the chart makes a declaration that the operator did not choose")
	}
	files := render(t, "catalogFailover: lossless", "--is-upgrade")
	pod := object[batchv1.Job](t, files[file], "Job").Spec.Template.Spec
	if pod.RestartPolicy != "OnFailure" || !reflect.DeepEqual(pod.Volumes, podTemplates(t, files)["writer"].Spec.Volumes) {
		t.Errorf("the hook is not retried, or lacks the writers' settings: %+v", pod)
	}
	args := pod.Containers[0].Args
	help, err := exec.Command(product(t), append(args, "--help")...).CombinedOutput()
	if err != nil || !slices.Contains(args, "lossless") || !strings.Contains(string(help), "strandline catalog-failover [") {
		t.Errorf("%v: %v\n%s", args, err, help)
	}
}
