package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/relayobject"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
)

// storeRelayObject puts one relay object into a directory bucket.
func storeRelayObject(t *testing.T, bucket string) (key string) {
	t.Helper()
	driver, err := fsstore.Open(bucket, fsstore.Options{Create: true})
	stopOnError(t, err)
	t.Cleanup(func() { stopOnError(t, driver.Close()) })
	key = relayobject.NewID().Key()
	_, err = driver.Put(t.Context(), key, strings.NewReader("x"), 1, objstore.PutOptions{})
	stopOnError(t, err)
	return key
}

func TestCommandsSkipRelayObjects(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	key := storeRelayObject(t, filepath.Join(dir, "bucket"))
	appendOnce(t, "one", "--dir", dir)
	cli(t, "", "explain", key, "--dir", dir).want(t, exitOK, "a relay object")
	cli(t, "", "inspect", key, "--dir", dir).want(t, exitUsage, "a relay object")
	for _, command := range [][]string{
		{"fsck", "--deep"},
		{"status", "--verbose"},
		{"auditor", "--once", "--sweep", "--linger", "0s"},
		{"rebuild", "--yes", "--assume-stopped"},
	} {
		r := cli(t, "", with(command, "--dir", dir)...)
		r.want(t, exitOK)
		text := strings.ReplaceAll(r.out+r.err, "unknown 0", "")
		if strings.Contains(text, relayobject.Prefix) || strings.Contains(text, "unknown") {
			t.Errorf("%s reports the relay object:\n%s", command[0], text)
		}
	}
}
