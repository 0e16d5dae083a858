package deploycheck

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	strict "sigs.k8s.io/yaml"
)

const (
	chart         = "../../deploy/helm/strandline"
	exampleValues = "../../deploy/helm/example-values.yaml"
)

// helm runs Helm with the example values, overridden by the given ones.
func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.Command("../helm", append(args, "--namespace", "strandline", "--values", exampleValues, "--values", "-")...)
	cmd.Env = append(os.Environ(), "KUBECACHEDIR="+t.TempDir())
	cmd.Stdin = strings.NewReader(values)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("helm: %w: %s%s", err, out, &stderr)
	}
	return string(out), nil
}

var (
	separator = regexp.MustCompile(`(?m)^---$`)
	source    = regexp.MustCompile(`# Source: strandline/templates/(\S+)`)
)

// render returns the chart's output by template.
func render(t *testing.T, values string, flags ...string) map[string]string {
	t.Helper()
	out, err := helm(t, values, append([]string{"template", "strandline", chart}, flags...)...)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, document := range separator.Split(out, -1) {
		if m := source.FindStringSubmatch(document); m != nil {
			if files[m[1]] != "" {
				files[m[1]] += "---"
			}
			files[m[1]] += document
		}
	}
	return files
}

// object strictly decodes the one object of a kind in a file.
func object[T any](t *testing.T, file, kind string) (out T) {
	t.Helper()
	documents := slices.DeleteFunc(separator.Split(file, -1), func(d string) bool { return !strings.Contains(d, "\nkind: "+kind+"\n") })
	if len(documents) != 1 {
		t.Fatalf("%d objects of kind %s in:\n%s", len(documents), kind, file)
	}
	if err := strict.UnmarshalStrict([]byte(documents[0]), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// podTemplates returns the servers' pod templates by role.
func podTemplates(t *testing.T, files map[string]string) map[string]corev1.PodTemplateSpec {
	t.Helper()
	return map[string]corev1.PodTemplateSpec{
		"writer":  object[appsv1.StatefulSet](t, files["writer.yaml"], "StatefulSet").Spec.Template,
		"reader":  object[appsv1.Deployment](t, files["reader.yaml"], "Deployment").Spec.Template,
		"auditor": object[appsv1.Deployment](t, files["auditor.yaml"], "Deployment").Spec.Template,
	}
}

func TestManifestsAreRenderedFromTheChart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("../render-manifests", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := manifestFiles(t)
	for _, e := range entries {
		if files[e.Name()] != read(t, filepath.Join(dir, e.Name())) {
			t.Errorf("deploy/kubernetes/%s differs from the chart's output; run make manifests", e.Name())
		}
		delete(files, e.Name())
	}
	for name := range files {
		if strings.HasSuffix(name, ".yaml") && name != kustomization && name != "namespace.yaml" {
			t.Errorf("the chart does not render deploy/kubernetes/%s", name)
		}
	}
}

func TestChartLints(t *testing.T) {
	t.Parallel()
	if _, err := helm(t, "{catalogFailover: lossless, mirror: {minAck: shared}, serviceMonitor: {enabled: true}, prometheusRule: {enabled: true}}", "lint", "--strict", chart); err != nil {
		t.Error(err)
	}
}

// TestChartOptions runs the checks of the manifests on other values, and looks for each value in the output.
func TestChartOptions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		values string
		want   []string
	}{
		"kafka": {"kafka: {enabled: true}", []string{"--kafka=", "targetPort: kafka"}},
		"zones": {"zones: {enabled: true, whenUnsatisfiable: DoNotSchedule}", []string{"whenUnsatisfiable: DoNotSchedule"}},
		"settings": {
			"settings: {segment-age: 20s, writer: {publish-rate: 2000000}, cors-origin: ['https://app.example.com']}",
			[]string{"segment-age: 20s", "publish-rate: 2000000", "drain-delay: 10s"},
		},
		"node port": {"service: {type: NodePort, nodePort: 30420, annotations: {a: b}}", []string{"type: NodePort", "nodePort: 30420", "a: b"}},
		"placement": {
			`{image: {tag: "1.2", pullPolicy: Always, pullSecrets: [pull]}, serviceAccount: {annotations: {role: all}},
			 writer: {storage: 1Ti, storageClass: fast, nodeSelector: {disk: ssd}, tolerations: [{key: logs, operator: Exists}]},
			 reader: {podLabels: {team: a}, podAnnotations: {note: b}, env: [{name: STRANDLINE_LOG_LEVEL, value: debug}], affinity: {nodeAffinity: {}}}}`,
			[]string{
				"strandline:1.2", "imagePullPolicy: Always", `name: "pull"`, "role: all", "storage: 1Ti", `storageClassName: "fast"`,
				"disk: ssd", "key: logs", "team: a", "note: b", "STRANDLINE_LOG_LEVEL", "nodeAffinity",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files, rendered := manifestFiles(t), render(t, strings.ReplaceAll(c.values, "\t", ""))
			maps.Copy(files, rendered)
			for _, f := range manifestCheck(t)(files) {
				t.Error(f)
			}
			all := strings.Join(slices.Collect(maps.Values(rendered)), "")
			for _, want := range c.want {
				if !strings.Contains(all, want) {
					t.Errorf("the output lacks %q", want)
				}
			}
		})
	}
}

func TestChartRefusesBadValues(t *testing.T) {
	t.Parallel()
	for values, named := range map[string]string{
		"image: {repository: ''}":               "image.repository",
		"store: []":                             "store",
		"store: ['standard=file:///tmp']":       "store",
		"catalog: ''":                           "catalog",
		"catalog: sqlite:///tmp/catalog.db":     "catalog",
		"writers: {replicas: 2}":                "writers",
		"writer: {replicas: three}":             "replicas",
		"reader: {storage: 1Gi}":                "storage",
		"catalogFailover: safe":                 "catalogFailover",
		"mirror: {enable: true}":                "enable",
		"secrets: {tls: ''}":                    "tls",
		"service: {nodePort: 30420}":            "service.type",
		"settings: {tls-key: /key}":             "tls-key",
		"settings: {writer: {shards: '0-3,7'}}": "shards",

		"zones: {byOrdinal: [a]}":                       "zones.enabled",
		"zones: {enabled: true, byOrdinal: [a b]}":      "byOrdinal",
		"{zones: {enabled: true}, settings: {zone: a}}": "zone from settings",

		"catalog: host=db password=secret":                             "catalog",
		"settings: {kafka-external: ':9094'}":                          "kafka-external",
		"kafka: {external: {enabled: true}}":                           "kafka.enabled",
		"kafka: {enabled: true, external: {enabled: true}}":            "domain",
		"kafka: {enabled: true, external: {enabled: true, domain: a}}": "sourceRanges",
	} {
		if _, err := helm(t, values, "template", "strandline", chart); err == nil || !strings.Contains(err.Error(), named) {
			t.Errorf("%s: got %v, want an error that names %s", values, err, named)
		}
	}
}

func TestChangedSettingsRestartPods(t *testing.T) {
	t.Parallel()
	before := podTemplates(t, render(t, "{}"))
	for values, restart := range map[string]bool{
		"settings: {segment-age: 20s}":   true,
		"store: ['standard=s3://other']": true,
		"writer: {replicas: 4}":          false,
	} {
		for role, after := range podTemplates(t, render(t, values)) {
			if got := !reflect.DeepEqual(before[role], after); got != restart {
				t.Errorf("%s: restarts the %s: %t, want %t", values, role, got, restart)
			}
		}
	}
}

func TestPasswordsStayInSecrets(t *testing.T) {
	t.Parallel()
	for _, values := range []string{
		`catalog: 'postgres://me:hidden"@db/logs'`,
		`catalog: "postgres://db/logs?sslmode=require&password=hidden"`,
		`catalog: "postgres://db/logs?p%61ssword=hidden"`,
		`{catalog: "postgres://db/logs?sslpassword=hidden", zones: {enabled: true, byOrdinal: [a]}}`,
		`settings: {status: {catalog: "host=db password = hidden"}}`,
		`settings: {PGPASSWORD: hidden}`,
	} {
		files := render(t, values)
		secret := object[corev1.Secret](t, files["config.yaml"], "Secret")
		if strings.Contains(fmt.Sprint(files), "hidden") || !bytes.Contains(secret.Data["strandline.yaml"], []byte("hidden")) {
			t.Errorf("%s: the password must be in the Secret, and nowhere else", values)
		}
		for role, pod := range podTemplates(t, files) {
			if v := pod.Spec.Volumes[0]; v.Secret == nil || v.Secret.SecretName != secret.Name {
				t.Errorf("%s: the %s does not mount the Secret", values, role)
			}
		}
	}
}

func TestChartUsesExistingSecrets(t *testing.T) {
	t.Parallel()
	files := render(t, `
catalog: postgres://db/logs?passfile=/own
secrets: {access: a, caller: c, tls: t, env: e, databaseCA: "", databasePassword: p}
reader: {secrets: {env: e2, databasePassword: p2}}
auditor: {secrets: {env: ""}}`)
	want := map[string]string{"writer": "a c e p t", "reader": "a c e2 p2 t", "auditor": "a c p t"}
	for role, pod := range podTemplates(t, files) {
		var got []string
		for _, v := range pod.Spec.Volumes {
			if v.Secret != nil {
				got = append(got, v.Secret.SecretName)
			}
		}
		for _, e := range pod.Spec.Containers[0].EnvFrom {
			got = append(got, e.SecretRef.Name)
		}
		if slices.Sort(got); strings.Join(got, " ") != want[role] {
			t.Errorf("the %s uses the secrets %v, want %s", role, got, want[role])
		}
	}
	if config := files["config.yaml"]; !strings.Contains(config, `"postgres://db/logs?passfile=/own"`) {
		t.Errorf("the catalog's URL was changed:\n%s", config)
	}
}

// custom is a resource of the Prometheus Operator.
type custom[Spec any] struct {
	metav1.TypeMeta
	Metadata metav1.ObjectMeta
	Spec     Spec
}

func TestChartAlertRules(t *testing.T) {
	t.Parallel()
	type rules struct{ Groups []map[string]any }
	var want rules
	if err := strict.UnmarshalStrict([]byte(read(t, rulesFile)), &want); err != nil {
		t.Fatal(err)
	}
	got := object[custom[rules]](t, render(t, "prometheusRule: {enabled: true}")["prometheusrule.yaml"], "PrometheusRule")
	if len(want.Groups) == 0 || !reflect.DeepEqual(got.Spec, want) {
		t.Errorf("the chart's rules differ from %s", rulesFile)
	}
}

func TestServiceMonitorScrapesEveryRole(t *testing.T) {
	t.Parallel()
	files := render(t, "serviceMonitor: {enabled: true}")
	service := object[corev1.Service](t, files["servicemonitor.yaml"], "Service")
	monitor := object[custom[struct {
		JobLabel  string
		Selector  metav1.LabelSelector
		Endpoints []struct {
			Port, Scheme, Interval     string
			Authorization, Relabelings runtime.RawExtension
			TLSConfig                  struct {
				ServerName string
				CA         struct{ Secret corev1.SecretKeySelector }
			}
		}
	}]](t, files["servicemonitor.yaml"], "ServiceMonitor").Spec

	if !labels.SelectorFromSet(monitor.Selector.MatchLabels).Matches(labels.Set(service.Labels)) {
		t.Errorf("%v does not select the Service", monitor.Selector)
	}
	if job := service.Labels[monitor.JobLabel]; !strings.Contains(read(t, rulesFile), fmt.Sprintf("up{job=%q}", job)) {
		t.Errorf("no alert watches the job %q", job)
	}
	endpoint, port := monitor.Endpoints[0], service.Spec.Ports[0]
	if endpoint.Port != port.Name || endpoint.Scheme != "https" {
		t.Errorf("scrapes port %s over %s", endpoint.Port, endpoint.Scheme)
	}
	if name := endpoint.TLSConfig.ServerName; !strings.Contains(manifestFiles(t)[readme], "`"+name+"`") {
		t.Errorf("the certificate lacks the name %s", name)
	}
	for role, pod := range podTemplates(t, files) {
		if !labels.SelectorFromSet(service.Spec.Selector).Matches(labels.Set(pod.Labels)) || containerPort(&workload{pod: pod}, port.TargetPort) != port.Port {
			t.Errorf("the %s is not scraped", role)
		}
	}
}
