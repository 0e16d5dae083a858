package deploycheck

import (
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

const (
	principalRules = `RULE:^CN=([^,]+).*$/\$$1/,DEFAULT`
	loginValues    = `
mirror: {minAck: shared}
kafka:
  enabled: true
  keepSessions: true
  clientCertificates: {caSecret: clients-ca, principalRules: '` + principalRules + `'}
  oidc: {issuer: 'https://localhost/realms/a', audience: [one, two], claim: azp, audienceClaim: client_id, keysURL: 'https://localhost/keys', caSecret: issuer-ca}
`
)

// TestLoginValuesReachTheWriter asks the binary for its effective settings.
func TestLoginValuesReachTheWriter(t *testing.T) {
	t.Parallel()
	files := manifestFiles(t)
	maps.Copy(files, render(t, loginValues, "--no-hooks"))
	objects, f := decode(files)
	if len(f) > 0 {
		t.Fatal(f)
	}
	objects.secrets["clients-ca"] = []string{"ca.crt"}
	objects.secrets["issuer-ca"] = []string{"ca.crt"}
	w := &objects.workloads[slices.IndexFunc(objects.workloads, func(w workload) bool { return w.kind == "StatefulSet" })]
	p := &pod{cluster: objects, workload: w, bin: product(t), dir: t.TempDir()}
	container := &w.pod.Spec.Containers[0]
	mounted := p.mounted(&f, container)
	line := p.commandLine(&f, container, mounted, 0)
	for i, arg := range line.args {
		line.args[i] = strings.ReplaceAll(arg, "$$", "$") // as the kubelet does
	}
	settings, err := inForce(p.bin, line)
	if err != nil || len(f) > 0 {
		t.Fatal(err, f)
	}
	for name, want := range map[string]string{
		"kafka-principal-rules":     principalRules,
		"kafka-oidc-issuer":         "https://localhost/realms/a",
		"kafka-oidc-audience":       "one two",
		"kafka-oidc-claim":          "azp",
		"kafka-oidc-audience-claim": "client_id",
		"kafka-oidc-keys":           "https://localhost/keys",
		"kafka-keep-sessions":       "true",
	} {
		if got := settings[name].value; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	issuerCA := path.Join(strings.TrimPrefix(line.env["SSL_CERT_DIR"], "/etc/ssl/certs:"), "ca.crt")
	for _, name := range []string{settings["kafka-client-ca"].value, issuerCA} {
		if !mounted[name].refresh {
			t.Errorf("%q is not mounted from a secret", name)
		}
	}
}

func TestLoginSecretsExposeOnlyCertificatesToWriters(t *testing.T) {
	t.Parallel()
	files, plain := render(t, loginValues), render(t, "{mirror: {minAck: shared}, kafka: {enabled: true}}")
	for name := range files {
		if name != "writer.yaml" && files[name] != plain[name] {
			t.Errorf("the login values change %s", name)
		}
	}
	secrets := map[string]*corev1.SecretVolumeSource{}
	for _, volume := range podTemplates(t, files)["writer"].Spec.Volumes {
		secrets[volume.Name] = volume.Secret
	}
	for volume, name := range map[string]string{"kafka-client-ca": "clients-ca", "oidc-ca": "issuer-ca"} {
		want := &corev1.SecretVolumeSource{SecretName: name, Items: []corev1.KeyToPath{{Key: "ca.crt", Path: "ca.crt"}}}
		if !reflect.DeepEqual(secrets[volume], want) {
			t.Errorf("the volume %s is %v, want %v", volume, secrets[volume], want)
		}
	}
}

func TestIssuerKeysAreMounted(t *testing.T) {
	t.Parallel()
	for source, wanted := range map[string][]string{
		"keysSecret: keys":      {"--kafka-oidc-keys=/etc/strandline/oidc-keys/jwks.json", `secretName: "keys"`},
		"keysFromCluster: true": {"--kafka-oidc-keys-token-from=/etc/strandline/oidc-keys/token", "serviceAccountToken", "kube-root-ca.crt"},
	} {
		writer := render(t, "kafka: {enabled: true, oidc: {issuer: name, audience: [a], "+source+"}}")["writer.yaml"]
		for _, want := range append(wanted, "mountPath: /etc/strandline/oidc-keys") {
			if !strings.Contains(writer, want) {
				t.Errorf("with %s, the writer lacks %s", source, want)
			}
		}
	}
}

// helm upgrade --reuse-values omits the sections that an older chart lacked.
func TestLoginSectionsAreOptional(t *testing.T) {
	t.Parallel()
	if !maps.Equal(render(t, "kafka: {enabled: true, clientCertificates: null, oidc: null}"), render(t, "kafka: {enabled: true}")) {
		t.Error("omitting the sections changes the output")
	}
}

func TestLoginValuesAreValidated(t *testing.T) {
	t.Parallel()
	for values, named := range map[string]string{
		"kafka: {clientCertificates: {caSecret: a}}":                                "kafka.enabled",
		"kafka: {enabled: true, clientCertificates: {principalRules: DEFAULT}}":     "caSecret",
		"kafka: {enabled: true, oidc: {issuer: 'https://localhost'}}":               "kafka.oidc.audience",
		"kafka: {enabled: true, oidc: {issuer: 'http://localhost', audience: [a]}}": "issuer",
		"kafka: {enabled: true, oidc: {caSecret: a}}":                               "kafka.oidc.issuer",
		"settings: {writer: {kafka-client-ca: /ca.crt}}":                            "kafka-client-ca",
		loginValues + "writer: {env: [{name: SSL_CERT_DIR, value: /certs}]}":        "SSL_CERT_DIR",
	} {
		if _, err := helm(t, values, "template", "strandline", chart); err == nil || !strings.Contains(err.Error(), named) {
			t.Errorf("%s: got %v, want an error that names %s", values, err, named)
		}
	}
}
