package undelete

import (
	"crypto/rand"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/kafka/importer"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/segment"
)

// pruneAt returns options for a new snapshot, which is deleted in a prune's order when a step is reported.
func (s *site) pruneAt(name, step string) Options {
	m := s.snapshot()
	s.snapshot()
	o := s.options(name, "copy")
	o.Choice.ID, o.batchBytes = m.ID, 1
	o.Logger = slog.New(damageWatch{o.Logger.Handler(), func(err error) { s.Errorf("a prune is logged as damage: %v", err) }})
	prune := sync.OnceFunc(func() {
		must(s.vault.Delete(s.ctx, []string{m.Entry().Key()}))
		for _, object := range m.Objects {
			if holdsRows(object) {
				must(s.vault.Delete(s.ctx, []string{backup.DataKey(object)}))
			}
		}
	})
	o.Report = func(e importer.Event) {
		if strings.Contains(e.Message, step) || string(e.Kind) == step {
			prune()
		}
	}
	return o
}

func (s *site) wantPruned(_ *Result, err error) {
	s.Helper()
	s.wantError(err, backup.ErrPruned, "--as")
	if errors.Is(err, backup.ErrDamaged) {
		s.Errorf("a prune is reported as damage: %v", err)
	}
}

// appendSlots publishes rows that are too large to be read with their slots' footers.
func (s *site) appendSlots(name string, count int) (rows []segment.Row) {
	for range count {
		row := segment.Row{Time: 1, Payload: make([]byte, 600<<10)}
		must(rand.Read(row.Payload))
		s.append(name, row)
		check(s.http.Flush(s.ctx))
		rows = append(rows, row)
	}
	return rows
}

func TestPruneDuringAStreamCopy(t *testing.T) {
	s := newSlowSite(t)
	rows := s.appendSlots("log", 24) // more than a read fetches ahead
	var o Options
	for _, step := range []string{"Reading snapshot", "Copying the rows"} {
		o = s.pruneAt("log", step)
		s.wantPruned(Stream(s.ctx, s.http, o))
	}
	s.wantPruned(Stream(s.ctx, s.http, o))

	s.snapshot()
	must(s.http.Delete(s.ctx, "copy"))
	must(Stream(s.ctx, s.http, s.options("log", "copy")))
	s.wantRows("copy", rows...)
}

func TestPruneDuringATopicCopy(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 1)
	s.appendSlots("k/orders/0", 3)
	var o Options
	for _, step := range []string{"Reading snapshot", "copying"} {
		o = s.pruneAt("orders", step)
		s.wantPruned(Topic(s.ctx, s.conn, s.http, o))
	}
	s.wantPruned(Topic(s.ctx, s.conn, s.http, o))

	s.snapshot()
	must(s.admin.DeleteTopic(s.ctx, "copy"))
	if r := must(Topic(s.ctx, s.conn, s.http, s.options("orders", "copy"))); r.Partitions[0].End != 3 {
		t.Errorf("restored %+v", r)
	}
}
