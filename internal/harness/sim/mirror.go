package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// A row joins the history as soon as the mirror has it, so the rules for reads and for positions
// cover mirrored rows too. Only the loss of the catalog's commits takes it out again.

// ruleMirror: a new owner can publish every mirrored row, and no absorbed segment has pieces.
const ruleMirror Rule = "mirror"

// WithMirror returns the run with mirroring enabled. Segments stay open longer, so that most
// crashes find mirrored rows. In every third seed the writers are often over their limit.
func (c Config) WithMirror() Config {
	c.mirror, c.extraStreams = true, len(streamNames)*int(c.Seed%2)
	c.SegmentAge = max(c.SegmentAge, 8*time.Second)
	if c.Seed%3 == 0 {
		c.mirrorMax = 6 << 10
	}
	return c
}

// drawAck picks what an append waits for. With a mirror, half of the seeds have no local rows.
func (s *Sim) drawAck(rng *rand.Rand) localtier.Ack {
	switch shared := s.wantsShared(rng); {
	case s.cfg.mirror && (shared || s.cfg.Seed%4 < 2) && rng.IntN(6) > 0:
		return localtier.AckMirrored
	case shared || s.cfg.mirror && s.cfg.Seed%4 < 2:
		return localtier.AckShared
	}
	return localtier.AckLocal
}

// mirrorModel is what the checker knows of the mirror.
type mirrorModel struct {
	table   mirrortable.Store
	classes objstore.Classes // without steps or faults
	keys    *mirror.Keyring
	rows    map[pieceID][]slotRow
	next    map[segment.Chain]segment.Seq // after each chain's absorbed and mirrored rows
	dropped []droppedRow                  // were only in the mirror when the catalog lost commits

	deletedKeys []string          // key objects that were deleted before a restore brought their pieces back
	unpublished []rebuild.Missing // mirrored rows that a rebuild could not publish
}

type pieceID struct {
	segment  segment.UUID
	from, to int64
}

type droppedRow struct {
	past
	at segment.Pos
}

// layout makes the product turn mirroring on in the runs that have it.
func (c *Config) layout() acklevel.Layout {
	if c.mirror {
		return acklevel.Database
	}
	return acklevel.OneDirectory
}

// mirrorAfterRebuild checks that the rebuild has enabled mirroring. The operator does so instead if the
// report advises it after a fault, or if the minimum shared leaves it off.
func (s *Sim) mirrorAfterRebuild(report *rebuild.Report) error {
	if err := s.watchMirror(); !errors.Is(err, catalog.ErrMirrorOff) {
		return err
	}
	advised := slices.ContainsFunc(report.Notes, func(note string) bool { return strings.Contains(note, "strandline upgrade") })
	if !advised && s.cfg.load.minAck != acklevel.Shared {
		return catalog.ErrMirrorOff
	}
	return s.check.mirror.table.Enable(context.Background())
}

// watchMirror gives the checker the current catalog's mirror, which the product must have enabled.
func (s *Sim) watchMirror() error {
	if !s.cfg.mirror {
		return nil
	}
	store, err := objstore.New(s.mem, objstore.Config{})
	if err != nil {
		return err
	}
	m := &s.check.mirror
	m.classes = objstore.Classes{string(segment.ClassStandard): {store}}
	m.keys, m.rows = mirror.NewKeyring(m.classes), map[pieceID][]slotRow{}
	m.table, m.next = s.cat.Mirror(), map[segment.Chain]segment.Seq{}
	status, err := m.table.Status(context.Background())
	if err != nil {
		return err
	}
	if !status.Enabled {
		return catalog.ErrMirrorOff
	}
	return nil
}

// mirrored adds newly mirrored rows to the history, and checks that a new owner could publish
// all that are not absorbed.
func (k *checker) mirrored() {
	if k.mirror.table == nil {
		return
	}
	page, err := k.mirror.table.Read(context.Background(), mirrortable.Query{})
	if err != nil || page.More {
		k.violated(ruleMirror, "read the mirror: more %t, %v", page.More, err)
	}
	ends := map[segment.Chain]*replayEnd{}
	for c := range k.rows {
		ends[c] = &replayEnd{uuid: k.rows[c].LastUUID, next: k.rows[c].NextSeq}
	}
	for i := range page.Pieces {
		p := &page.Pieces[i]
		if p.Base < k.rows[p.Chain].NextSeq {
			k.violated(ruleMirror, "chain %s is absorbed up to seq %d, but has a piece of the segment at %d", p.Chain, k.rows[p.Chain].NextSeq, p.Base)
		}
		if rows := k.rowsOf(p); ends[p.Chain].extend(p) {
			for _, r := range rows {
				k.extendHistory(p.Chain, r)
			}
		}
	}
	for c, end := range ends {
		k.mirror.next[c] = end.next
		if have := k.model.chain(c).last(); max(end.next, k.storedNext[c]) <= have {
			k.violated(ruleMirror, "chain %s has %d rows, but a new owner could continue only at seq %d", c, have, end.next)
		}
	}
}

// replayEnd is how far a chain's pieces continue it without a gap.
type replayEnd struct {
	uuid  segment.UUID
	bytes int64
	next  segment.Seq
}

func (e *replayEnd) extend(p *mirrortable.Piece) bool {
	switch {
	case p.Prev == e.uuid && p.Base == e.next && p.From == 0:
	case p.UUID != e.uuid || p.From > e.bytes || e.bytes == 0:
		return false
	}
	*e = replayEnd{p.UUID, p.To, p.Next}
	return true
}

// rowsOf decodes a piece, whose key must exist unless the catalog was restored. A restored piece
// without a key still counts, because readers may have cached the key.
func (k *checker) rowsOf(p *mirrortable.Piece) []slotRow {
	id := pieceID{p.UUID, p.From, p.To}
	if object := mirror.KeyObject(p.Key); !k.sim.mem.stands(object) {
		if !k.excusedAsStale() {
			k.violated(ruleMirror, "the key of seqs %d to %d of chain %s is deleted", p.First, p.Next-1, p.Chain)
		}
		if !slices.Contains(k.mirror.deletedKeys, object) {
			k.mirror.deletedKeys = append(k.mirror.deletedKeys, object)
		}
		return k.mirror.rows[id]
	}
	if rows, ok := k.mirror.rows[id]; ok {
		return rows
	}
	raw, err := k.mirror.keys.Open(context.Background(), p)
	var rows []slotRow
	for frame, frameErr := range mirror.Frames(p, raw) {
		inFrame, decodeErr := rowsInFrame(frame)
		rows, err = append(rows, inFrame...), errors.Join(err, frameErr, decodeErr)
	}
	for _, r := range rows {
		if rec := k.model.byPayload[r.payload]; rec != nil {
			rec.mirrored = true
		}
	}
	if err != nil {
		k.violated(ruleMirror, "a piece does not decode: %v", err)
	}
	k.mirror.rows[id] = rows
	return rows
}

// failedAtRestoredPiece reports whether a read's error names a deleted key that only a stale catalog
// still refers to. Such a read must fail, as it does at any other deleted object.
func (k *checker) failedAtRestoredPiece(message string) bool {
	namesKey := slices.ContainsFunc(k.mirror.deletedKeys, func(object string) bool { return strings.Contains(message, object) })
	return namesKey && k.excusedAsStale()
}

// extendHistory adds the next row of a chain, or checks one that the mirror or a stored slot has already added.
func (k *checker) extendHistory(c segment.Chain, r slotRow) {
	switch h := k.model.chain(c); {
	case r.first > h.last():
		k.happened(c, r)
	case *h.at(r.first) != r.pastRow:
		k.violated("I8", "chain %s seq %d was mirrored or stored, and now holds another row, %q", c, r.seq, short(r.payload))
	}
}

// dropMirrored takes the rows that only the mirror has out of the history, before the catalog is
// replaced. If its commits were lost, those rows are from then on only as safe as local ones.
func (k *checker) dropMirrored(commitsLost bool) {
	for c, h := range k.model.chains {
		for next := max(1, k.rows[c].NextSeq, k.storedNext[c]); h.last() >= next; {
			last := h.pop()
			at := segment.Pos{Epoch: c.Epoch, Seq: last.seq}
			k.mirror.dropped = append(k.mirror.dropped, droppedRow{last.past, at})
			k.model.stream(last.stream).remove(at)
		}
	}
	for _, r := range k.model.records {
		if r.inHistory && r.at >= max(k.rows[r.in].NextSeq, k.storedNext[r.in]) {
			r.inHistory = false
		}
		lost := commitsLost && r.mirrored && !r.inHistory && !r.was
		r.dropped = r.dropped || k.excused(exemptMirrorLost, lost)
	}
}

// wasDropped reports whether a stream had a row at a position that dropMirrored took out.
func (k *checker) wasDropped(stream string, at segment.Pos) bool {
	return slices.ContainsFunc(k.mirror.dropped, func(r droppedRow) bool { return r.stream == stream && r.at == at })
}

// mayDeleteKey checks the deletion of a key object against the catalog.
func (k *checker) mayDeleteKey(object string) {
	status, err := k.mirror.table.Status(context.Background())
	for _, key := range status.Keys {
		if mirror.KeyObject(key.ID) == object && key.Retired.IsZero() && !k.excusedAsStale() {
			err = errors.New("it is not retired")
		}
	}
	if err != nil {
		k.violated(ruleMirror, "delete of the key %s: %v", object, err)
	}
}

// mirrorDrained is I5 for the mirror: at the end it has no pieces, and no keys are left.
func (k *checker) mirrorDrained() {
	if k.mirror.table == nil {
		return
	}
	status, err := k.mirror.table.Status(context.Background())
	keys := slices.DeleteFunc(k.sim.mem.Keys(), func(key string) bool { return !isMirrorKey(key) })
	if err != nil || len(status.Extents)+len(status.Keys)+len(keys) > 0 {
		k.violated("I5", "the mirror still has segments %+v, keys %+v and objects %v (%v)", status.Extents, status.Keys, keys, err)
	}
}

// tokenValid checks that a mirrored row's token survives failovers.
func (k *checker) tokenValid(r *record) {
	terms, err := k.sim.cat.Terms(context.Background(), r.chain)
	if err == nil && !k.excused(exemptRebuiltBounds, k.sim.rebuilt) {
		err = catalog.CheckToken(terms, segment.Token{Epoch: r.chain.Epoch, Term: r.term, Seq: r.seq})
	}
	if err != nil {
		k.violated("I8", "the token of %q, acknowledged as mirrored, is refused: %v", short(r.payload), err)
	}
}

func isMirrorKey(key string) bool { return strings.HasPrefix(key, mirror.KeyPrefix) }

// lossReported checks a writer that has just opened. If it has replaced one whose mirrored rows the
// catalog lost, status must report that.
func (k *checker) lossReported(p *process, w *localtier.Writer) {
	shards := w.Status()
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	if !k.sim.back.behind || k.excusedAsStale() || p.name[0] != 'w' || !p.alive() {
		return
	}
	failovers, err := stranded.List(context.Background(), k.sim.cat)
	for _, r := range k.model.records {
		took := slices.ContainsFunc(shards, func(st localtier.ShardStatus) bool {
			return st.Chain == r.chain && st.Term > r.term && st.State == localtier.StateServing
		})
		if !r.dropped || r.acked != localtier.AckMirrored || r.inHistory || r.machine == p.machine || !took {
			continue
		}
		if k.sim.cover.hitLocked(k.sim, "takeover after mirrored rows were lost"); !slices.ContainsFunc(failovers, func(f stranded.Failover) bool { return f.Chain() == r.chain }) {
			k.violated(ruleUnreported, "the catalog lost %q, which %s had mirrored, and reports no failover (%v)", short(r.payload), r.machine.name, err)
		}
	}
}
