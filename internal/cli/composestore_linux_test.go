package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	processes "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
)

// composeStore runs the services of docker-compose.yml that are built from tools/seaweedfs.
type composeStore struct {
	project        composeProject
	dir, s3, filer string
}

func (s *composeStore) command(service string, env ...string) *exec.Cmd {
	local := strings.NewReplacer("0.0.0.0", "127.0.0.1", "127.0.0.1:8333", s.s3, "127.0.0.1:8888", s.filer,
		"/data", filepath.Join(s.dir, "data"), "/minio", filepath.Join(s.dir, "minio", "data"))
	args := s.project.Services[service].Command
	cmd := exec.Command("../../tools/seaweedfs/" + args[0])
	for _, arg := range args[1:] {
		cmd.Args = append(cmd.Args, local.Replace(arg))
	}
	cmd.Env = append(env, "PATH="+s.dir+":"+os.Getenv("PATH"), "HOME="+s.dir,
		"AWS_ACCESS_KEY_ID="+realstore.AccessKey, "AWS_SECRET_ACCESS_KEY="+realstore.SecretKey)
	return cmd
}

func newComposeStore(t *testing.T) *composeStore {
	t.Helper()
	s := &composeStore{dir: t.TempDir(), s3: testport.Address(t), filer: testport.Address(t)}
	if err := yaml.Unmarshal([]byte(repositoryFile(t, "docker-compose.yml")), &s.project); err != nil {
		t.Fatal(err)
	}
	return s
}

// start returns the --store of Compose's bucket.
func (s *composeStore) start(t *testing.T) string {
	t.Helper()
	installWeed(t, s.dir, s.s3, s.filer)
	s.launch(t, s.serve())
	return s.storeAt(s.s3)
}

func (s *composeStore) serve() *exec.Cmd {
	return s.command("seaweedfs", "SEAWEEDFS_ALLOW_UNSYNCED=true") // the directory may be in memory
}

func (s *composeStore) storeAt(address string) string {
	return strings.Replace(s.project.Services["auditor"].Environment["STRANDLINE_STORE"], "seaweedfs:8333", address, 1)
}

func (s *composeStore) launch(t *testing.T, serve *exec.Cmd) (kill func() error) {
	t.Helper()
	process, err := processes.Launch("seaweedfs", filepath.Join(s.dir, "log"), serve)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = process.Kill() })
	eventually(t, "SeaweedFS is ready", func() bool {
		if process.Ended() {
			t.Fatal(process.Said())
		}
		code, _ := probeOf("http://"+s.s3, "/healthz")
		return code == 200
	})
	return process.Kill
}

func TestComposeStoreNeedsSynchronousWrites(t *testing.T) {
	for attributes, starts := range map[string]bool{"--S---e": true, "------e": false} {
		s := newComposeStore(t)
		writeScript(t, filepath.Join(s.dir, "chattr"), "true")
		writeScript(t, filepath.Join(s.dir, "lsattr"), "echo "+attributes+" /Some/path")
		writeScript(t, filepath.Join(s.dir, "weed"), "echo started")
		out, err := s.command("seaweedfs").CombinedOutput()
		if (err == nil) != starts || strings.Contains(string(out), "started") != starts {
			t.Errorf("attributes %s: %v\n%s", attributes, err, out)
		}
	}
}

func TestComposeMovesFromMinIO(t *testing.T) {
	t.Parallel()
	s := newComposeStore(t)
	target := s.start(t)
	installed(t, "curl")
	wantPrinted(t, s.command("bucket"), "")

	minio, err := realstore.Start(t.Context(), realstore.KindMinio, filepath.Join(s.dir, "minio"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = minio.Kill() })
	catalog := []string{"--catalog", "sqlite://" + filepath.Join(s.dir, "catalog.db")}
	old := with(catalog, "--store", "standard=minio://"+minio.Endpoint+"/"+minio.NewBucket(t)+"?tls=false")
	run := func(input string, args ...string) string {
		t.Helper()
		r := cli(t, input, args...)
		if r.code != exitOK {
			t.Fatalf("%v: exit %d: %s", args, r.code, r.err)
		}
		return r.out
	}
	disk := t.TempDir()
	appendRow := func(tier []string, row string) {
		writer := startWriter(t, tier, disk)
		run(row, "append", "s", "--server", writer.url)
		writer.end(t)
	}
	appendRow(old, "before\n")

	if out, err := s.command("bucket").CombinedOutput(); err == nil || !strings.Contains(string(out), "deploy/compose/minio.yml") {
		t.Fatalf("an empty bucket was accepted: %v\n%s", err, out)
	}
	wantPrinted(t, s.command("bucket", "KEEP_MINIO=true"), "")
	run("", with([]string{"migrate-bucket", "--live", "--to", strings.TrimPrefix(target, "standard=")}, old...)...)
	wantPrinted(t, s.command("bucket"), "")

	moved := with(catalog, "--store", target)
	appendRow(moved, "after\n")
	run("", with([]string{"fsck", "--deep"}, moved...)...)
	if rows := run("", with([]string{"cat", "s"}, moved...)...); rows != "before\nafter\n" {
		t.Errorf("rows after the move: %q", rows)
	}
}
