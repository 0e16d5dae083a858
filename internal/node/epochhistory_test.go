package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/logtest"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// epochHistory is a deployment whose streams hold numbered rows across epochs.
type epochHistory struct {
	*sitetest.Site
	rows map[string]int
	log  *logtest.Journal // of its writers
}

func newEpochHistory(x *sitetest.Site) *epochHistory {
	return &epochHistory{Site: x, rows: map[string]int{}, log: logtest.New()}
}

// streamOf returns the name of a stream in a shard.
func streamOf(shards uint32, shard segment.Shard) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("stream-", i); segment.ShardOf(name, shards) == shard {
			return name
		}
	}
}

// withWriter runs a writer of the newest epoch, which applies retention every second.
func (h *epochHistory) withWriter(use func(*localtier.Writer)) {
	h.T.Helper()
	o := h.Node(nil).WriterOptions(h.Newest())
	o.Logger = slog.New(slog.NewTextHandler(h.log, nil))
	o.Config.MinFreeDisk, o.Config.RetentionEvery = -1, time.Second
	w := sitetest.Must(localtier.Open(h.T.Context(), o))(h.T)
	defer func() { h.Must(w.Close(h.T.Context())) }()
	use(w)
}

// write appends one row per argument, each in its own slot.
func (h *epochHistory) write(streams ...string) {
	h.T.Helper()
	h.withWriter(func(w *localtier.Writer) {
		for _, stream := range streams {
			h.rows[stream]++
			rows := []segment.Row{{Payload: fmt.Append(nil, h.rows[stream])}}
			sitetest.Must(w.Append(h.T.Context(), stream, rows, localtier.AckShared))(h.T)
		}
	})
}

func (h *epochHistory) wantRows(stream, want string) {
	h.T.Helper()
	reader := sitetest.Must(coldload.New(h.Cat, h.Classes, coldload.Config{}))(h.T)
	var rows []string
	for row, err := range reader.Rows(h.T.Context(), stream, segment.Pos{}, segment.Pos{}) {
		h.Must(err)
		rows = append(rows, string(row.Payload))
	}
	if got := strings.Join(rows, " "); got != want {
		h.T.Fatalf("%s has the rows %q, want %q", stream, got, want)
	}
}
