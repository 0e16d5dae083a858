//go:build unix

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestPartitionLedger(t *testing.T) {
	t.Parallel()
	const epoch2 = pos(1) << seqBits
	// loseLast replaces the last row by a new record, which follows a rebuild and a gap.
	loseLast := func(x catalogLoss, gap int64) func(*partitionLedger, []row) []row {
		return func(l *partitionLedger, rows []row) []row {
			l.lose(x)
			rows[2] = row{seq: epoch2 + 1, payload: l.send(0), offset: 2 + gap}
			l.ack(rows[2].offset, rows[2].payload)
			l.consume("group", rows[2].offset, rows[2].payload)
			return rows
		}
	}
	for name, c := range map[string]struct {
		finding string
		change  func(*partitionLedger, []row) []row
	}{
		"intact":      {"", func(_ *partitionLedger, rows []row) []row { return rows }},
		"lost last":   {"loss:", func(_ *partitionLedger, rows []row) []row { return rows[:2] }},
		"lost middle": {"gap:", func(_ *partitionLedger, rows []row) []row { return slices.Delete(rows, 1, 2) }},
		"moved": {"moved:", func(_ *partitionLedger, rows []row) []row {
			rows[1].payload, rows[2].payload = rows[2].payload, rows[1].payload
			return rows
		}},
		"duplicated": {"twice:", func(_ *partitionLedger, rows []row) []row {
			return append(rows, row{seq: 4, payload: rows[2].payload, offset: 3})
		}},
		"skipped": {"skipped:", func(l *partitionLedger, rows []row) []row {
			l.consume("other", 1, rows[1].payload)
			return rows
		}},
		"a gap that lost nothing": {"", func(l *partitionLedger, rows []row) []row {
			l.lose(catalogLoss{resumed: 4})
			next := row{seq: 4, payload: l.send(0), offset: 3 + topic.LossGap}
			l.ack(next.offset, next.payload)
			return append(rows, next)
		}},
		"mirrored, lost with the catalog":  {"", loseLast(catalogLoss{true, 2, epoch2}, topic.LossGap)},
		"shared, lost with the catalog":    {"loss:", loseLast(catalogLoss{false, 2, epoch2}, topic.LossGap)},
		"published, lost with the catalog": {"loss:", loseLast(catalogLoss{true, 3, epoch2}, topic.LossGap)},
		"lost at another time":             {"loss:", loseLast(catalogLoss{true, 2, 2 * epoch2}, topic.LossGap)},
		"offset used again":                {"changed:", loseLast(catalogLoss{true, 2, epoch2}, 0)},
	} {
		r := newReport()
		l := newPartitionLedger("topics/t/0", r.complain)
		var rows []row
		for offset := range int64(3) {
			value := l.send(0)
			l.ack(offset, value)
			l.consume("group", offset, value)
			rows = append(rows, row{seq: pos(offset + 1), payload: value, offset: offset})
		}
		l.judge(c.change(l, rows))
		if err := r.failure(); (err == nil) != (c.finding == "") || err != nil && !strings.Contains(err.Error(), c.finding) {
			t.Errorf("%s: want the finding %q, got %v", name, c.finding, err)
		}
	}
}
