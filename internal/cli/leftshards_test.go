package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
)

// TestLeftShards: a writer whose disk has unpublished rows of shards that it was not started
// with says so, at its start and in its status, until somebody published them.
func TestLeftShards(t *testing.T) {
	effort.Long(t)
	binary, tier, disk := buildBinary(t), sharedFour(t), t.TempDir()
	args := with([]string{"writer", "--dir", disk, "--http", "127.0.0.1:0", "--segment-age", "1h", "--ack", "local"}, tier...)
	stream := streamOf(4, 3)
	left := func(url string) []node.LeftShard {
		resp, err := http.Get(url + "/v1/status")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }() // read to its end
		var st struct {
			Left []node.LeftShard `json:"left_behind"`
		}
		if err := json.NewDecoder(resp.Body).Decode(&st); err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v", resp.Status, err)
		}
		return st.Left
	}
	const loud = "rows of a shard that this process does not own"
	all := startProcess(t, binary, args...)
	cli(t, "one\ntwo\n", "append", stream, "--server", all.url).want(t, exitOK)
	if err := all.kill(); exitOf(err) != -1 {
		t.Fatal(err)
	}
	some := startProcess(t, binary, with(args, "--shards", "0-1")...)
	if got := left(some.url); len(got) != 1 || got[0].Shard != 3 || got[0].Rows != 2 {
		t.Errorf("left behind: %+v", got)
	}
	if _, text := get(t, http.MethodGet, some.url+"/metrics", ""); !strings.Contains(text, "strandline_left_behind_shards 1\n") || !strings.Contains(text, "strandline_left_behind_rows 2\n") {
		t.Error("the metrics do not tell of them")
	}
	cli(t, "here\n", "append", streamOf(4, 0), "--server", some.url).want(t, exitOK)
	// Beside it, the shards' own writer publishes them; it says nothing of those of a process that lives.
	rest := startProcess(t, binary, with(args, "--shards", "2-3")...)
	if got := left(rest.url); len(got) != 0 {
		t.Errorf("of another process: %+v", got)
	}
	if code := exitOf(rest.end(syscall.SIGTERM)); code != exitOK || strings.Contains(rest.log.String(), loud) {
		t.Errorf("exit %d: %s", code, rest.log)
	}
	if r := cli(t, "", with([]string{"cat", stream}, tier...)...); r.out != "one\ntwo\n" {
		t.Errorf("%+v", r)
	}
	if got := left(some.url); len(got) != 0 {
		t.Errorf("published, and still left behind: %+v", got)
	}
	if code := exitOf(some.end(syscall.SIGTERM)); code != exitOK {
		t.Errorf("exit %d", code)
	}
	if said := some.log.String(); strings.Count(said, loud) != 1 || !strings.Contains(said, `"rows":2`) || strings.Contains(said, `"error":""`) || !strings.Contains(said, fmt.Sprintf("%q:3", "shard")) {
		t.Errorf("nothing is said of it, or too much: %s", said)
	}
}
