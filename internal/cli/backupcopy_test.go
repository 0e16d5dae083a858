package cli

import (
	"crypto/rand"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/objstore/fsstore"
	"github.com/strandline/strandline/segment"
)

// The copies are those of rclone and aws s3 sync: one file per object, without metadata.
func TestBackupCopiedBetweenABucketAndADiskRestores(t *testing.T) {
	s, dir := realstore.Minio(t), t.TempDir()
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	bucket := s.NewBucket(t)
	inBucket := func(prefix string) string {
		return "s3://" + bucket + "/" + prefix + "?path-style=true&endpoint=" + s.URL
	}
	c, err := minio.New(s.Endpoint, &minio.Options{Creds: credentials.NewStaticV4(s.AccessKey, s.SecretKey, ""), Region: "us-east-1"})
	stopOnError(t, err)
	noise := make([]byte, 200<<10) // more than one read of a file's end
	_, err = rand.Read(noise)
	stopOnError(t, err)
	row := hex.EncodeToString(noise)
	appendOnce(t, row, "--dir", dir+"/data")
	for _, to := range []string{inBucket("vault"), "file://" + dir + "/vault"} {
		cli(t, "", "backup", "run", "--dir", dir+"/data", "--to", to).want(t, exitOK)
	}

	for o := range c.ListObjects(t.Context(), bucket, minio.ListObjectsOptions{Prefix: "vault/", Recursive: true}) {
		stopOnError(t, o.Err)
		stopOnError(t, c.FGetObject(t.Context(), bucket, o.Key, filepath.Join(dir, "downloaded", o.Key), minio.GetObjectOptions{}))
	}
	stopOnError(t, fs.WalkDir(os.DirFS(dir+"/vault"), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		_, err = c.FPutObject(t.Context(), bucket, "uploaded/"+path, filepath.Join(dir, "vault", path), minio.PutObjectOptions{})
		return err
	}))

	for _, copied := range []string{"file://" + dir + "/downloaded/vault", inBucket("uploaded")} {
		restored := t.TempDir()
		cli(t, "", "backup", "verify", copied).want(t, exitOK, "1 row")
		cli(t, "", "cat", "Orders", "--backup", copied).want(t, exitOK, row)
		cli(t, "", "backup", "prune", copied, "--keep", "7d").want(t, exitFailed, "read-only")
		cli(t, "", "backup", "restore", copied, "--dir", restored).want(t, exitOK)
		cli(t, "", "cat", "Orders", "--dir", restored).want(t, exitOK, row)
		wantSlotMetadata(t, restored+"/bucket")
	}
	cli(t, "", "backup", "verify", inBucket("nothing")).want(t, exitFailed, "no snapshots")
}

func wantSlotMetadata(t *testing.T, dir string) {
	t.Helper()
	bucket, err := fsstore.Open(dir, fsstore.Options{})
	stopOnError(t, err)
	defer func() { stopOnError(t, bucket.Close()) }()
	page, err := bucket.List(t.Context(), segment.SegPrefix, "", "", 1000)
	stopOnError(t, err)
	var lacking []string
	for _, o := range page.Objects {
		info, err := bucket.Head(t.Context(), o.Key)
		stopOnError(t, err)
		if _, err := segment.ParseMeta(info.Meta); err != nil {
			lacking = append(lacking, o.Key)
		}
	}
	if len(page.Objects) == 0 || len(lacking) > 0 {
		t.Errorf("of %d slots, these lack their metadata: %s", len(page.Objects), strings.Join(lacking, ", "))
	}
}
