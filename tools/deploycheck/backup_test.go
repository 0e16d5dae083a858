package deploycheck

import (
	"maps"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
)

const backupValues = `
store: ["standard=s3://a,s3://b", "cold=s3://c"]
backup: {enabled: true, to: "s3://vault/prod", run: {envSecret: run}, prune: {envSecret: prune}}
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
networkPolicy: {enabled: true, clients: []}`

func backupPods(t *testing.T, files map[string]string) map[string]corev1.PodTemplateSpec {
	t.Helper()
	return map[string]corev1.PodTemplateSpec{
		"run":   object[appsv1.Deployment](t, files["backup.yaml"], "Deployment").Spec.Template,
		"prune": object[batchv1.CronJob](t, files["backup.yaml"], "CronJob").Spec.JobTemplate.Spec.Template,
	}
}

func TestBackupPodsHaveOnlyTheirOwnCredentials(t *testing.T) {
	t.Parallel()
	files := render(t, backupValues)
	account := object[corev1.ServiceAccount](t, files["backup.yaml"], "ServiceAccount")
	want := map[string]string{
		"run": "backup run --to=s3://vault/prod --every=1m --metrics-listen=0.0.0.0:8420 --token-file=/etc/strandline/access/tokens " +
			"--tls-cert=/etc/strandline/listener/tls.crt --tls-key=/etc/strandline/listener/tls.key --store=standard=s3://a,s3://b --store=cold=s3://c",
		"prune": "backup prune s3://vault/prod --keep=7d",
	}
	for command, pod := range backupPods(t, files) {
		c := pod.Spec.Containers[0]
		if got := strings.Join(c.Args, " "); got != want[command] {
			t.Errorf("got %q, want %q", got, want[command])
		}
		if len(c.EnvFrom) != 1 || c.EnvFrom[0].SecretRef.Name != command || pod.Spec.ServiceAccountName != account.Name {
			t.Errorf("%s uses %v and the account %s", command, c.EnvFrom, pod.Spec.ServiceAccountName)
		}
		var secrets []string
		for _, v := range pod.Spec.Volumes {
			if v.EmptyDir == nil {
				secrets = append(secrets, v.Secret.SecretName)
			}
		}
		// The metrics need the tokens' hashes and the certificate.
		if want := map[string]string{"run": "strandline-access strandline-tls"}[command]; strings.Join(secrets, " ") != want {
			t.Errorf("%s mounts %v, want %q", command, secrets, want)
		}
	}
	// helm upgrade --reuse-values omits the defaults that an older chart lacked.
	if !maps.Equal(files, render(t, backupValues, "--set", "backup.every=null,backup.keep=null,backup.pruneSchedule=null,backup.suspendPrune=null")) {
		t.Error("the template's defaults differ from values.yaml")
	}
	if render(t, "backup: null")["backup.yaml"] != "" {
		t.Error("the backup runs without its values")
	}
}

func TestBackupOptions(t *testing.T) {
	t.Parallel()
	files := render(t, backupValues, "--set", "backup.every=1h,backup.suspendPrune=true,backup.caSecret=ca,backup.prune.envSecret=",
		"--set", "backup.prune.serviceAccountName=own,backup.prune.nodeSelector.pool=jobs,backup.prune.podLabels.team=a")
	pod := backupPods(t, files)["prune"]
	if pod.Spec.ServiceAccountName != "own" || len(pod.Spec.Containers[0].EnvFrom) > 0 || pod.Spec.NodeSelector["pool"] != "jobs" || pod.Labels["team"] != "a" {
		t.Errorf("the prune ignores its values: %+v", pod)
	}
	if ca := pod.Spec.Volumes[1].Secret; ca.SecretName != "ca" || len(ca.Items) != 1 {
		t.Errorf("want only the certificate mounted, got %v", ca)
	}
	if !*object[batchv1.CronJob](t, files["backup.yaml"], "CronJob").Spec.Suspend {
		t.Error("the prune is not suspended")
	}
	if !strings.Contains(files["prometheusrule.yaml"], "snapshot_timestamp_seconds[1d])) > 10800\n") {
		t.Error("the alert does not allow three intervals")
	}
}

func TestBackupIsScraped(t *testing.T) {
	t.Parallel()
	files := render(t, backupValues)
	service := object[corev1.Service](t, files["backup.yaml"], "Service")
	servers := object[corev1.Service](t, files["servicemonitor.yaml"], "Service")
	policy := object[networkingv1.NetworkPolicy](t, files["backup.yaml"], "NetworkPolicy").Spec
	monitor := object[custom[struct {
		JobLabel  string
		Selector  metav1.LabelSelector
		Endpoints []struct {
			Port, Scheme, Interval                string
			Authorization, TLSConfig, Relabelings runtime.RawExtension
		}
	}]](t, files["backup.yaml"], "ServiceMonitor").Spec
	matches := func(selector, set labels.Set) bool { return selector.AsSelector().Matches(set) }

	pods, port := backupPods(t, files), service.Spec.Ports[0]
	if !matches(monitor.Selector.MatchLabels, service.Labels) || service.Labels[monitor.JobLabel] != "strandline" {
		t.Errorf("%+v does not scrape the Service as the job strandline", monitor)
	}
	if monitor.Endpoints[0].Port != port.Name || port.TargetPort.StrVal != pods["run"].Spec.Containers[0].Ports[0].Name {
		t.Errorf("%+v does not reach the pod's port", monitor)
	}
	endpoint, run := monitor.Endpoints[0], pods["run"].Spec.Containers[0]
	if endpoint.Scheme != "https" || !strings.Contains(string(endpoint.Authorization.Raw), "strandline-metrics") || !strings.Contains(string(endpoint.TLSConfig.Raw), "strandline-tls") {
		t.Errorf("%+v lacks TLS or a token", endpoint)
	}
	if run.StartupProbe.HTTPGet.Scheme != corev1.URISchemeHTTPS || run.LivenessProbe.HTTPGet.Scheme != corev1.URISchemeHTTPS {
		t.Error("a probe does not use TLS")
	}
	for command, pod := range pods {
		if matches(service.Spec.Selector, pod.Labels) != (command == "run") || matches(servers.Spec.Selector, pod.Labels) {
			t.Errorf("the wrong Services select %s", command)
		}
		if !matches(policy.PodSelector.MatchLabels, pod.Labels) || len(policy.Ingress) > 0 {
			t.Errorf("%s accepts connections although networkPolicy.clients is empty", command)
		}
	}
}

func TestBackupRefusesBadValues(t *testing.T) {
	t.Parallel()
	for set, named := range map[string]string{
		"backup.to=":                               "backup.to",
		"backup.to=file:///tmp":                    "pattern",
		"backup.to=s3://key:secret@vault":          "pattern",
		"backup.every=0s":                          "every",
		"backup.keep=0d":                           "keep",
		"backup.keep=1h":                           "keep",
		"backup.run.replicas=2":                    "replicas",
		"backup.run.envSecret=":                    "backup.run.envSecret",
		"backup.prune.envSecret=run":               "backup.prune.envSecret",
		"auditor.secrets.env=prune":                "backup.prune.envSecret",
		"backup.run.serviceAccountName=strandline": "backup.run.serviceAccountName",
	} {
		_, err := helm(t, backupValues, "template", "strandline", chart, "--set", set)
		if err == nil || !strings.Contains(err.Error(), named) {
			t.Errorf("%s: got %v, want an error that names %s", set, err, named)
		}
	}
}
