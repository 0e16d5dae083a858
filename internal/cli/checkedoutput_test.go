package cli

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/strandline/strandline/internal/server/access"
)

type fullDevice struct{}

func (fullDevice) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func withFullOutput(t *testing.T, stdin, args string) result {
	t.Helper()
	var errs bytes.Buffer
	code := run(t.Context(), strings.Fields(args), streams{in: strings.NewReader(stdin), out: fullDevice{}, err: &errs})
	return result{code: code, err: errs.String()}
}

func TestLostOutputFailsTheCommand(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	dir, server := " --dir "+path, " --server "+startUp(t, path, "--shards", "1").url
	for _, args := range []string{"--help", "--version", "config", "append s" + server, "cat s" + dir, "status" + dir, "du" + dir, "retention set s --age 1d" + dir, "rm s" + dir} {
		t.Run(strings.Fields(args)[0], func(t *testing.T) {
			r := withFullOutput(t, "row\n", args)
			if r.want(t, exitFailed); strings.Count(r.err, syscall.ENOSPC.Error()) != 1 {
				t.Errorf("the failed write must be reported once: %s", r.err)
			}
		})
	}
}

func TestLostOutputCreatesNoToken(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	entries, secret := filepath.Join(dir, "tokens"), filepath.Join(dir, "secret")
	addTo, out := " --add-to "+entries, " --out "+secret
	for _, args := range []string{"new", "new" + addTo, "new" + out, "new --json" + addTo, "new --json" + addTo + out, "hash", "hash --json" + addTo} {
		r := withFullOutput(t, access.NewToken(), "token "+args+" m --scopes read")
		r.want(t, exitFailed, syscall.ENOSPC.Error())
		for _, file := range []string{entries, secret} {
			if _, err := os.Stat(file); err == nil || strings.Contains(r.err, "Added") {
				t.Fatalf("token %s has left or reported %s: %s", args, file, r.err)
			}
		}
	}
}
