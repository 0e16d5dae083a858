package cli

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/node"
)

func TestExpiringBucket(t *testing.T) {
	t.Parallel()
	s := realstore.Own(t, realstore.KindMinio, false)
	owner, err := minio.New(s.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(s.AccessKey, s.SecretKey, "")})
	stopOnError(t, err)
	bucket, dir := s.NewBucket(t), t.TempDir()
	expire := func(prefix string) {
		rule := lifecycle.Rule{ID: "tidy", Status: "Enabled", RuleFilter: lifecycle.Filter{Prefix: prefix}, Expiration: lifecycle.Expiration{Days: 30}}
		stopOnError(t, owner.SetBucketLifecycle(t.Context(), bucket, &lifecycle.Configuration{Rules: []lifecycle.Rule{rule}}))
	}
	store, catalog := "standard=minio://"+s.Endpoint+"/"+bucket+"?tls=false", "sqlite://"+filepath.Join(dir, "catalog.db")
	tier := []string{"--dir", dir, "--store", store, "--catalog", catalog}
	run := func(args ...string) result { return cli(t, "", with(args, tier...)...) }

	expire("")
	run("up", "--http", "127.0.0.1:0").want(t, exitFailed, `"tidy"`)
	run("writer", "--http", "127.0.0.1:0", "--accept-versioned").want(t, exitFailed, `"tidy"`)
	run("topology", "set", "--shards", "1").want(t, exitFailed, `"tidy"`)
	db, err := strandline.Open(t.Context(), strandline.Options{Dir: dir, Stores: []string{store}, Catalog: catalog})
	if err == nil {
		stopOnError(t, db.Close())
	}
	if !errors.Is(err, node.ErrUnfit) {
		t.Errorf("the library: %v", err)
	}
	if n := objectsIn(t, owner, bucket); n != 0 {
		t.Errorf("refused starts left %d objects", n)
	}

	expire("exports/")
	start(t, with([]string{"up"}, tier...)...).end(t)
	run("status").wantNot(t, "lifecycle")

	expire("obj/")
	run("auditor", "--once").want(t, exitOK)
	run("status").want(t, exitOK, "Needs attention", `"tidy"`)
	start(t, with([]string{"up"}, tier...)...).end(t)

	expire("exports/")
	run("auditor", "--once").want(t, exitOK)
	run("status").wantNot(t, "lifecycle")

	bucket = s.NewBucket(t)
	tier = with(tier, "--store", "express=minio://"+s.Endpoint+"/"+bucket+"?tls=false")
	expire("")
	run("up", "--http", "127.0.0.1:0").want(t, exitFailed, `"tidy"`)
	run("topology", "set", "--class", "express").want(t, exitFailed, `"tidy"`)
	if n := objectsIn(t, owner, bucket); n != 0 {
		t.Errorf("refused starts left %d objects in the added bucket", n)
	}
	expire("exports/")
	start(t, with([]string{"up"}, tier...)...).end(t)
	expire("")
	start(t, with([]string{"up"}, tier...)...).end(t)
}
