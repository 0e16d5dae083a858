package main

import (
	"os"
	"strings"
	"testing"
)

func TestExitCodes(t *testing.T) {
	t.Chdir(t.TempDir())
	const noServers = "clusters=a,b\na->b.enabled=true"
	for name, text := range map[string]string{"new": noServers, "done": noServers, "done.verified": `{"finished":"a->b"}`, "torn": noServers, "torn.verified": "{"} {
		must(t, os.WriteFile(name, []byte(text), 0o600))
	}
	for _, k := range []struct {
		args, output string
		code         int
	}{
		{"check --help", "--wait", 0},
		{"", "--help", 2},
		{"copy new", "check or finish", 2},
		{"check new --timeout 0", "--timeout", 2},
		{"check absent", "absent", 2},
		{"check new", "bootstrap.servers", 2},
		{"check torn", "torn.verified", 2},
		{"finish done", "already finished", 1},
	} {
		var out strings.Builder
		if code := run(t.Context(), strings.Fields(k.args), &out, &out); code != k.code || !strings.Contains(out.String(), k.output) {
			t.Errorf("%q exited with %d: %s", k.args, code, &out)
		}
	}
}
