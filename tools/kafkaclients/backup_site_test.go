package kafkaclients

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/testport"
)

// site is a deployment of automatic writers on PostgreSQL and MinIO.
type site struct {
	t              *testing.T
	catalog, store string
	token, tokens  string
	writers        []server
	others         []*child.Process
}

func newBucketURL(t *testing.T, minio *realstore.Server) string {
	return "s3://" + minio.NewBucket(t) + "?region=us-east-1&path-style=true&endpoint=" + minio.URL
}

func newSite(t *testing.T, catalog string, minio *realstore.Server) *site {
	s := &site{t: t, catalog: catalog, store: "standard=" + newBucketURL(t, minio)}
	s.token, s.tokens = tokenFile(t, "append,read,admin")
	return s
}

func (s *site) with(args ...string) []string {
	return append(args, "--catalog", s.catalog, "--store", s.store)
}

func (s *site) cli(args ...string) string {
	s.t.Helper()
	return strandline(s.t, s.with(args...)...)
}

// requireUndamaged accepts exit code 1 without an error message, which means that only an auditor's work is pending.
func (s *site) requireUndamaged() {
	report, err := command(s.with("fsck")...).Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	pending := exited && exit.ExitCode() == 1 && len(exit.Stderr) == 0
	if err != nil && !pending {
		s.t.Errorf("fsck: %v\n%s", err, report)
	}
}

// addWriter returns the writer's endpoint for a superuser.
func (s *site) addWriter() endpoint {
	w := serve(s.t, "", s.with("writer", "--dir", s.t.TempDir(), "--token-file", s.tokens)...)
	w.Password = s.token
	s.writers = append(s.writers, w)
	return w.endpoint
}

// start runs a command in the background, and returns the path of its output.
func (s *site) start(args ...string) string {
	t, cmd := s.t, command(args...)
	out, err := os.Create(filepath.Join(t.TempDir(), "output"))
	must(t, err)
	cmd.Stdout = out
	p, err := child.Launch(args[0], out.Name()+".log", cmd)
	must(t, errors.Join(err, out.Close()))
	s.others = append(s.others, p)
	t.Cleanup(func() {
		must(t, p.Kill())
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", p.Name, p.Said())
		}
	})
	return out.Name()
}

// doomedSite is the recommended deployment, with a continuous backup.
type doomedSite struct {
	*site
	primary, standby *pgserver.Server
	minio            *realstore.Server
	minioDir         string
	snapshots        string // the backup's output
}

func startDoomedSite(t *testing.T, backupURL string) *doomedSite {
	s := &doomedSite{primary: pgserver.Start(t, pgserver.Options{NoSync: true}), minioDir: t.TempDir()}
	s.standby = s.primary.Standby(t, true)
	var err error
	s.minio, err = realstore.Start(t.Context(), realstore.KindMinio, s.minioDir)
	must(t, err)
	t.Cleanup(func() { must(t, s.minio.Kill()) })
	s.site = newSite(t, pgserver.DSN("postgres", s.primary, s.standby), s.minio)
	s.cli("topology", "set", "--shards", "3")
	s.cli("catalog-failover", "lossless", "--yes")
	// With this grace, the auditor deletes objects while the backup runs.
	s.start(s.with("auditor", "--http", testport.Address(t), "--settle-age", "5s", "--auditor-read-grace", "20s", "--auditor-lease", "10s", "--settle-lease", "10s")...)
	s.snapshots = s.start("backup", "run", "--json", "--every", "5s", "--store", s.store, "--to", backupURL)
	return s
}

// awaitSnapshot waits for one that begins after the call.
func (s *doomedSite) awaitSnapshot() {
	called := time.Now()
	await(s.t, "save a snapshot", func() bool {
		return slices.ContainsFunc(strings.Split(fileText(s.t, s.snapshots), "\n"), func(line string) bool {
			var saved struct{ Began time.Time }
			return json.Unmarshal([]byte(line), &saved) == nil && saved.Began.After(called)
		})
	})
}

// destroy kills every process, and deletes the bucket and both copies of the database.
func (s *doomedSite) destroy() {
	must(s.t, errors.Join(s.minio.Kill(), os.RemoveAll(s.minioDir), s.primary.Close(), s.standby.Close()))
	for _, w := range s.writers {
		w.kill(s.t)
	}
	for _, p := range s.others {
		must(s.t, p.Kill())
	}
}
