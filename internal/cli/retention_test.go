package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

// epochHistory is an embedded deployment whose streams hold numbered rows across epochs.
type epochHistory struct {
	t    *testing.T
	dir  string
	rows map[string]int
}

func newEpochHistory(t *testing.T) *epochHistory {
	return &epochHistory{t: t, dir: t.TempDir(), rows: map[string]int{}}
}

func (h *epochHistory) run(args ...string) string {
	h.t.Helper()
	r := cli(h.t, "", with(args, "--dir", h.dir)...)
	r.want(h.t, exitOK)
	return r.out
}

// epoch opens an epoch and appends one row per argument, each in its own slot.
func (h *epochHistory) epoch(shards int, streams ...string) {
	h.t.Helper()
	h.run("topology", "set", "--shards", fmt.Sprint(shards))
	up := startUp(h.t, h.dir, "--shared-window", "1ms")
	defer up.end(h.t)
	for _, s := range streams {
		h.rows[s]++
		cli(h.t, fmt.Sprintln(h.rows[s]), "append", s, "--ack", "shared", "--server", up.url).want(h.t, exitOK)
	}
}

func (h *epochHistory) retainRows(n int) {
	h.t.Helper()
	h.run("topology", "set", "--retention", "interest", "--retain-rows", fmt.Sprint(n), "--retain-segment-size", "1B")
	h.run("auditor", "--once", "--linger", "0s")
}

func (h *epochHistory) want(stream, rows string) {
	h.t.Helper()
	if got := strings.Join(strings.Fields(h.run("cat", stream)), " "); got != rows {
		h.t.Fatalf("%s has rows %q, want %q", stream, got, rows)
	}
}

func TestAuditorAndOwnerApplyRetentionToTheirEpochs(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	h := newEpochHistory(t)
	s := streamOf(2, 0)
	h.epoch(1, s)
	h.epoch(2, s, s)
	h.retainRows(2)
	h.want(s, "2 3")
	h.run("topology", "set", "--retain-rows", "1")
	startUp(t, h.dir, "--retention-every", "20ms")
	eventually(t, "the open epoch expires", func() bool { return h.run("cat", s) == "3\n" })
}

func TestReadFromUnknownEpoch(t *testing.T) {
	up := startUp(t, t.TempDir())
	cli(t, "row\n", "append", "s", "--server", up.url).want(t, exitOK)
	cli(t, "", "cat", "s", "--from", "9.9", "--server", up.url).want(t, exitUsage, "epoch 9")
}

func TestEveryReadReportsARetentionGap(t *testing.T) {
	t.Parallel()
	h := newEpochHistory(t)
	s := streamOf(2, 0)
	h.epoch(1, s, s)
	h.epoch(2, s, s)
	db, err := sqlite.Open(t.Context(), sqlite.Options{Path: filepath.Join(h.dir, "catalog.db")})
	if err != nil {
		t.Fatal(err)
	}
	chain := segment.Chain{Epoch: 2}
	slots, err := db.Slots(t.Context(), chain, 1, 10)
	for _, slot := range slots {
		if slot.First == 1 && slot.Next == 2 {
			_, err = db.RaiseWatermark(t.Context(), catalog.Watermark{Chain: chain, Seq: 1, Segment: slot.ID})
		}
	}
	if err := firstOf(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	for _, source := range [][]string{{"--dir", h.dir}, {"--server", startUp(t, h.dir).url}, {"--server", start(t, "reader", "--dir", h.dir).url}} {
		cat := with([]string{"cat", s}, source...)
		for _, flags := range [][]string{nil, {"--from", "1.1"}, {"--follow"}} {
			r := cli(t, "", with(cat, flags...)...)
			if r.want(t, exitFailed, "trimmed", "2.2"); r.out != "1\n2\n" {
				t.Errorf("%v %v: %+v", source, flags, r)
			}
		}
		if r := cli(t, "", with(cat, "--from", "2.2")...); r.code != exitOK || r.out != "4\n" {
			t.Errorf("%v after the gap: %+v", source, r)
		}
	}
}
