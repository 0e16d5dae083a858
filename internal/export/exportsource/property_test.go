package exportsource

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/segment"
)

type modelRow struct {
	stream            string
	pos               segment.Pos
	shard             segment.Shard
	time              int64
	exported, removed bool
}

func (r *modelRow) in(l Loss) bool {
	named := l.Stream == r.stream || l.Stream == "" && l.Shard == r.shard
	return named && !r.pos.Less(l.First) && !l.Last.Less(r.pos)
}

// history applies random events. A row's payload is its index in rows.
type history struct {
	*site
	random  *rand.Rand
	rows    []*modelRow
	jobs    []*job
	careful bool // it removes only exported rows
}

func TestEachRowIsExportedOnceOrReported(t *testing.T) {
	effort.Large(t)
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onBothSources(t, 2, func(s *site) {
				h := &history{site: s, random: rand.New(rand.NewPCG(seed, 0)), careful: seed%4 == 0}
				s.packEvery = int(seed % 2 * packEvery)
				h.write()
				h.jobs = s.parts(Query{Prefix: "a/", Since: time.Unix(0, 2)}, 1+int(seed%3))
				for range 40 {
					h.step()
				}
				h.catchUp()
				h.verify()
			})
		})
	}
}

func (h *history) write() {
	for range 1 + h.random.IntN(8) {
		name := fmt.Sprintf("%c/%d", "aaab"[h.random.IntN(4)], h.random.IntN(2+len(h.rows)/10))
		r := &modelRow{stream: name, time: 1 + h.random.Int64N(9), shard: segment.ShardOf(name, h.Newest().Shards)}
		r.pos = h.add(name, segment.Row{Time: r.time, Payload: fmt.Append(nil, len(h.rows))})
		h.rows = append(h.rows, r)
	}
	h.flush()
}

func (h *history) step() {
	switch h.random.IntN(16) {
	case 0:
		h.writer.Stop()
		h.Reshard(1 + h.random.Uint32N(3))
		h.start()
	case 1:
		h.writer.Stop()
		h.Audit()
		h.Rebuild(false)
		h.start()
	case 2:
		h.add("a/0", segment.Row{Time: 5, Payload: []byte("lost in the failover")})
		h.export(h.jobs[0], false)
		h.writer.Kill()
		h.start()
	case 3, 4:
		h.Audit()
	case 5, 6:
		if h.careful {
			h.catchUp()
		}
		h.remove()
	case 7, 8, 9, 10:
		h.export(h.jobs[h.random.IntN(len(h.jobs))], true)
	default:
		h.write()
	}
}

func (h *history) remove() {
	at, kind := h.rows[h.random.IntN(len(h.rows))], h.random.IntN(5)
	removes := func(*modelRow) bool { return true }
	switch kind {
	case 0:
		h.expire()
	case 1, 2:
		h.delete(at.stream)
		removes = func(r *modelRow) bool { return r.stream == at.stream }
	default:
		h.trim(at.stream, at.pos.Next())
		removes = func(r *modelRow) bool { return r.stream == at.stream && !at.pos.Less(r.pos) }
	}
	for _, r := range h.rows {
		r.removed = r.removed || removes(r)
	}
}

// export runs a job. A disturbed run has a time bound, concurrent changes and kills.
func (h *history) export(j *job, disturbed bool) {
	j.Until, j.indexed = time.Time{}, h.random.IntN(4) == 0
	if disturbed && h.random.IntN(2) == 0 {
		j.Until = time.Unix(0, 3+h.random.Int64N(7))
	}
	existing := len(h.rows)
	j.onRow = func(got *Row) error {
		i := sitetest.Must(strconv.Atoi(string(got.Payload)))(h.T)
		r := h.rows[i]
		tooNew := i >= existing && !h.throughServer // each request reads up to the current end
		if tooNew || r.exported || r.pos != got.Pos || !j.wants(r) {
			h.T.Fatalf("unexpected row %+v at %s", r, got.Pos)
		}
		r.exported = true
		switch event := h.random.IntN(12); {
		case !disturbed:
		case event == 0:
			return errKilled
		case event == 1:
			h.write()
		case event == 2 && !h.careful:
			h.remove()
		}
		return nil
	}
	h.run(j)
}

func (j *job) wants(r *modelRow) bool {
	return strings.HasPrefix(r.stream, j.Prefix) && r.time >= j.Since.UnixNano() && (j.Until.IsZero() || r.time < j.Until.UnixNano())
}

func (h *history) catchUp() {
	for _, j := range h.jobs {
		h.export(j, false)
	}
}

func (h *history) verify() {
	var losses []Loss
	for _, j := range h.jobs {
		losses = append(losses, j.losses...)
		j.losses = nil
		h.wantRows(j, 0)
		h.wantLosses(j, "")
	}
	for _, r := range h.rows {
		reported := r.removed && slices.ContainsFunc(losses, r.in)
		if h.jobs[0].wants(r) && !r.exported && !reported {
			h.T.Errorf("row %+v is missing; the losses are %v", r, losses)
		}
	}
	for _, l := range losses {
		// The report is by range, so it can include rows of an earlier Until.
		happened := slices.ContainsFunc(h.rows, func(r *modelRow) bool { return r.removed && r.in(l) })
		if h.careful || l.Certainty == Certain && !happened {
			h.T.Errorf("false alarm: %v", l)
		}
	}
}
