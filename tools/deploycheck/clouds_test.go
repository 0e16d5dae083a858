package deploycheck

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

func TestAzureIdentityLabelsItsPods(t *testing.T) {
	t.Parallel()
	files := render(t, `
store: ["standard=azblob://logs?account=acme"]
serviceAccount: {annotations: {azure.workload.identity/client-id: client}}
reader: {serviceAccountName: own}`)
	for file, want := range map[string]string{"auditor.yaml": "true", "reader.yaml": ""} {
		labels := object[appsv1.Deployment](t, files[file], "Deployment").Spec.Template.Labels
		if labels["azure.workload.identity/use"] != want {
			t.Errorf("%s has the labels %v", file, labels)
		}
	}
}

func TestGoogleCredentials(t *testing.T) {
	t.Parallel()
	const values = `
store: ["standard=gs://logs"]
secrets: {googleCredentials: auditor-key}
reader: {secrets: {googleCredentials: reader-key}}
backup: {enabled: true, to: "gs://vault", run: {googleCredentialsSecret: run-key}, prune: {googleCredentialsSecret: prune-key}}`
	files := render(t, values)
	pods := backupPods(t, files)
	for _, role := range []string{"auditor", "reader"} {
		pods[role] = object[appsv1.Deployment](t, files[role+".yaml"], "Deployment").Spec.Template
	}
	for role, pod := range pods {
		for _, want := range []string{"SecretName:" + role + "-key,", "MountPath:/etc/strandline/google,", "Value:/etc/strandline/google/credentials.json,"} {
			if !strings.Contains(pod.String(), want) {
				t.Errorf("%s lacks %s", role, want)
			}
		}
	}
	const shared = "backup.prune.googleCredentialsSecret"
	_, err := helm(t, values, "template", "strandline", chart, "--set", shared+"=reader-key")
	if err == nil || !strings.Contains(err.Error(), shared) {
		t.Errorf("the prune shares the readers' key: %v", err)
	}
}
