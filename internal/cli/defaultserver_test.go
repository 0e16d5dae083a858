package cli

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/node"
)

func TestCatalogCommandsWithOnlyAServerSet(t *testing.T) {
	server := testport.NewServer(t, http.NotFoundHandler())
	defer server.Close()
	t.Chdir(t.TempDir())
	t.Setenv("STRANDLINE_SERVER", server.URL)
	for _, command := range []string{"topology set --shards 8", "topology set --shards 8 --dry-run", "topology show", "mirror status", "fsck"} {
		got := cli(t, "", strings.Fields(command)...)
		if got.code != exitFailed || !strings.Contains(got.err, "STRANDLINE_SERVER") || strings.Contains(got.err, "strandline up") {
			t.Errorf("%s: %+v", command, got)
		}
		if _, err := os.Stat(node.DefaultDir()); err == nil {
			t.Fatalf("%s created a deployment", command)
		}
	}

	server.Close() // a script may export the address before it starts the server
	if got := cli(t, "", "topology", "set", "--shards", "8"); got.code != exitOK || !strings.Contains(got.err, node.DefaultDir()) {
		t.Errorf("before the server runs: %+v", got)
	}

	expire := []string{"topology", "set", "--retention", "interest", "--retain-age", "1h"}
	cli(t, "", expire...).want(t, exitUsage, "STRANDLINE_SERVER", "--dir")
	cli(t, "", "topology", "show").want(t, exitOK, "forever")
	cli(t, "", with(expire, "--dir", node.DefaultDir())...).want(t, exitOK)
}
