package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/realstore"
)

// assumeRole puts credentials limited to one of the shipped policies into the environment, and
// returns a client that has them.
func assumeRole(t *testing.T, s *realstore.Server, bucket, role string) *minio.Client {
	t.Helper()
	text, err := os.ReadFile("../../deploy/iam/" + role + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var policy bytes.Buffer // a session policy is limited to 2 KiB
	if err := json.Compact(&policy, text); err != nil {
		t.Fatal(err)
	}
	session, err := credentials.NewSTSAssumeRole(s.URL, credentials.STSAssumeRoleOptions{
		AccessKey: s.AccessKey, SecretKey: s.SecretKey, Policy: strings.NewReplacer("BUCKET", bucket, "PREFIX", "logs", "VAULT", bucket, "FOLDER", "vault").Replace(policy.String()),
	})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := session.GetWithContext(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", keys.AccessKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", keys.SecretAccessKey)
	t.Setenv("AWS_SESSION_TOKEN", keys.SessionToken)
	c, err := minio.New(s.Endpoint, &minio.Options{Creds: session, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestIAMPolicies(t *testing.T) {
	effort.Sweep(t)
	s := realstore.Own(t, realstore.KindMinio, false)
	t.Run("allow the life cycle", func(t *testing.T) { lifeCycleUnderPolicies(t, s) })
	t.Run("allow a backup and its restore", func(t *testing.T) { backupUnderPolicies(t, s) })
	t.Run("restart with uploads denied", func(t *testing.T) { restartWithUploadsDenied(t, s) })
	t.Run("denied commands start with the fix", func(t *testing.T) { deniedCommands(t, s) })
	bucket := s.NewBucket(t)
	for role, allowed := range map[string][]string{
		"reader":  {},
		"writer":  {"put logs/seg/x", "put logs/meta/strandline", "put logs/relay/x"},
		"auditor": {"put logs/seg/x", "delete logs/seg/x", "put logs/obj/x", "delete logs/obj/x", "delete logs/relay/x"},

		"backup-run":     {"put vault/data/x"},
		"backup-prune":   {"delete vault/data/x"},
		"backup-restore": {"put logs/seg/x", "put logs/obj/x", "put logs/meta/strandline", "put logs/relay/x"},
	} {
		c := assumeRole(t, s, bucket, role)
		for _, key := range []string{"logs/seg/x", "logs/obj/x", "logs/meta/strandline", "logs/relay/x", "other/seg/x", "vault/data/x"} {
			_, put := c.PutObject(t.Context(), bucket, key, strings.NewReader("x"), 1, minio.PutObjectOptions{})
			deleted := c.RemoveObject(t.Context(), bucket, key, minio.RemoveObjectOptions{})
			for action, err := range map[string]error{"put " + key: put, "delete " + key: deleted} {
				if denied := minio.ToErrorResponse(err).Code == "AccessDenied"; denied == slices.Contains(allowed, action) {
					t.Errorf("%s: %s: %v", role, action, err)
				}
			}
		}
	}
}

func lifeCycleUnderPolicies(t *testing.T, s *realstore.Server) {
	bucket := s.NewBucket(t)
	location := []string{"--dir", t.TempDir(), "--store", "standard=s3://" + bucket + "/logs?path-style=true&sse=aws:kms&sse-kms-key-id=test-key&endpoint=" + s.URL}
	nothingDenied := func(log string) {
		t.Helper()
		if strings.Contains(strings.ToLower(log), "denied") {
			t.Errorf("a request was denied: %s", log)
		}
	}
	as := func(role string, args ...string) result {
		t.Helper()
		assumeRole(t, s, bucket, role)
		r := cli(t, "", with(args, location...)...)
		r.want(t, exitOK)
		nothingDenied(r.err)
		return r
	}
	reader := assumeRole(t, s, bucket, "reader")
	countEncrypted := func(prefix string) (n int) {
		for o := range reader.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Prefix: "logs/" + prefix, Recursive: true}) {
			info, err := reader.StatObject(t.Context(), bucket, o.Key, minio.StatObjectOptions{})
			if err != nil || info.Metadata.Get("X-Amz-Server-Side-Encryption") != "aws:kms" {
				t.Fatalf("%s is not encrypted: %v, %v", o.Key, o.Err, err)
			}
			n++
		}
		return n
	}

	as("writer", "doctor")
	w := start(t, with([]string{"writer"}, location...)...)
	cli(t, strings.Repeat("x", 16<<10)+"\n", "append", "large", "--producer", "p", "--sequence", "1", "--server", w.url).want(t, exitOK)
	cli(t, "one\ntwo\n", "append", "small", "--server", w.url).want(t, exitOK)
	w.end(t)
	nothingDenied(w.errs.String())
	as("writer", "retention", "set", "small", "--age", "7d")
	as("writer", "topology", "set", "--shards", "1")

	audit := []string{"auditor", "--once", "--sweep", "--settle-age", "0s", "--stream-object-min", "2KiB", "--auditor-read-grace", "1s"}
	as("auditor", with(audit, "--linger", "0s")...)
	if countEncrypted("obj/") != 1 || countEncrypted("pack/") != 1 || countEncrypted("") < 5 {
		t.Fatal("the streams were not compacted")
	}
	as("writer", "rm", "large")
	for round := 0; countEncrypted("obj/")+countEncrypted("seg/") > 0; round++ {
		if as("auditor", with(audit, "--linger", "2s")...); round == 10 {
			t.Fatal("the auditor did not delete the slots and the deleted stream")
		}
	}
	as("reader", "cat", "small").want(t, exitOK, "one\ntwo\n")
	as("reader", "status")
	as("reader", "fsck", "--deep")
}

func backupUnderPolicies(t *testing.T, s *realstore.Server) {
	bucket, options := s.NewBucket(t), "?path-style=true&endpoint="+s.URL
	store, vault := "standard=s3://"+bucket+"/logs"+options, "s3://"+bucket+"/vault"+options
	assumeRole(t, s, bucket, "writer")
	appendOnce(t, "one", "--dir", t.TempDir(), "--store", store)
	assumeRole(t, s, bucket, "backup-run")
	cli(t, "", "backup", "run", "--store", store, "--to", vault).want(t, exitOK)
	assumeRole(t, s, bucket, "backup-prune")
	cli(t, "", "backup", "prune", vault, "--keep", "7d").want(t, exitOK)

	owner, err := minio.New(s.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(s.AccessKey, s.SecretKey, ""), Region: "us-east-1"})
	stopOnError(t, err)
	for o := range owner.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Prefix: "logs/", Recursive: true}) {
		stopOnError(t, owner.RemoveObject(t.Context(), bucket, o.Key, minio.RemoveObjectOptions{}))
	}
	assumeRole(t, s, bucket, "backup-restore")
	dir := t.TempDir()
	cli(t, "", "backup", "restore", vault, "--dir", dir, "--store", store).want(t, exitOK)
	cli(t, "", "cat", "Orders", "--dir", dir, "--store", store).want(t, exitOK, "one\n")
}

func restartWithUploadsDenied(t *testing.T, s *realstore.Server) {
	bucket, dir := s.NewBucket(t), t.TempDir()
	location := []string{"--dir", dir, "--store", "standard=s3://" + bucket + "/logs?path-style=true&endpoint=" + s.URL}
	assumeRole(t, s, bucket, "writer")
	cli(t, "", with([]string{"topology", "set", "--shards", "1"}, location...)...).want(t, exitOK)
	appendOnce(t, "one", location...)

	assumeRole(t, s, bucket, "reader")
	w := start(t, with([]string{"writer", "--shutdown-timeout", "200ms"}, location...)...)
	cli(t, "two\n", "append", "Orders", "--ack", "local", "--server", w.url).want(t, exitOK)
	cli(t, "", "ready", "--server", w.url).want(t, exitUnavailable, "AccessDenied")

	standby := start(t, with([]string{"writer", "--dir", t.TempDir(), "--catalog", "sqlite://" + dir + "/catalog.db"}, location[2:]...)...)
	view, err := assign.Read(t.Context(), openCatalog(t, dir), 1)
	stopOnError(t, err)
	if len(view.Members) != 2 {
		t.Errorf("members: %+v", view.Members)
	}
	for _, m := range view.Members {
		if !m.Unfit {
			t.Error("a writer that cannot upload asks for shards")
		}
	}
	standby.end(t)
	w.stop()
	code := <-w.done
	if w.done = nil; code != exitUnavailable {
		t.Errorf("exit %d with an unpublished row", code)
	}

	assumeRole(t, s, bucket, "writer")
	appendOnce(t, "three", location...)
	cli(t, "", with([]string{"cat", "Orders"}, location...)...).want(t, exitOK, "one\ntwo\nthree\n")
}

func deniedCommands(t *testing.T, s *realstore.Server) {
	bucket := s.NewBucket(t)
	location := []string{"--dir", t.TempDir(), "--store", "standard=s3://" + bucket + "/logs?path-style=true&endpoint=" + s.URL}
	denied := func(command ...string) {
		t.Helper()
		assumeRole(t, s, bucket, "reader")
		r := cli(t, "", with(command, location...)...)
		r.want(t, exitFailed)
		lines := strings.Split(strings.TrimSpace(r.err), "\n")
		last := lines[len(lines)-1]
		t.Log(last)
		if head, _, _ := strings.Cut(last, "AccessDenied"); !strings.Contains(head, "meta/doctor/") || !strings.Contains(head, "sse=") ||
			strings.Contains(last, "stamp") || strings.Contains(last, "witness") {
			t.Errorf("%s: %s", command[0], last)
		}
	}
	denied("writer", "--http", "127.0.0.1:0")
	assumeRole(t, s, bucket, "writer")
	appendOnce(t, "one", location...)
	denied("auditor", "--once")
}
