package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// AbsorbSlot takes a published slot into the history (03 §2 step 3): at most six round
// trips, whatever the number of refs and following slots, and one more while mirroring is enabled.
//
// Against an acquire, another absorb, the trim-check and retention it holds the chain's
// row; against a trim of one of its streams the stream's, from before it decides which
// chunks are dead.
func (d *DB) AbsorbSlot(ctx context.Context, a catalog.Absorb) (out catalog.Absorbed, err error) {
	if err := catalog.ValidateAbsorbs(&a); err != nil {
		return out, err
	}
	err = d.write(ctx, "AbsorbSlot", func(t *tx) (err error) {
		out, err = t.absorb(&a)
		return err
	})
	return out, err
}

// absorbing is what an absorb reads in its first round trip.
type absorbing struct {
	chain    *maybeChain
	stood    []catalog.SlotRow
	term     *catalog.TermRow
	settles  *bool // nil: no topology
	settings *catalog.Settings
	objects  []int64 // a number for the object of each slot, if any has refs
}

func (t *tx) absorb(a *catalog.Absorb) (out catalog.Absorbed, err error) {
	in := t.askAbsorb(a)
	if err := t.flush(); err != nil {
		return out, err
	}
	row, err := in.chain.get(a.Slot.Chain)
	if err != nil {
		return out, err
	}
	look := catalog.Absorbing{Term: in.term}
	if len(in.stood) == 1 && a.Slot.ID < row.AbsorbedEnd {
		look.Stood = &in.stood[0]
	}
	already, err := catalog.CheckAbsorb(&row, a, look, t.now)
	if err != nil || already {
		return catalog.Absorbed{Chain: row, Already: already && err == nil}, err
	}
	if a.Void {
		err = t.absorbVoid(a, &row)
		return catalog.Absorbed{Chain: row}, err
	}
	if in.settles == nil {
		return out, catalog.NoTopology(row.Epoch)
	}
	slots := a.All()
	if out.Inserted, out.Dead, err = t.absorbRefs(slots, &row, in); err != nil {
		return out, err
	}
	if err = t.advanceChain(slots, &row, in); err == nil && t.mirroring() {
		err = t.absorbMirrored(slots, row.Term)
	}
	out.Chain = row
	return out, err
}

// askAbsorb locks the chain and then reads: each of the queries behind the lock sees what
// the lock's last holder left.
func (t *tx) askAbsorb(a *catalog.Absorb) *absorbing {
	s := &a.Slot
	epoch, shard := int64(s.Epoch), int64(s.Shard)
	in := &absorbing{chain: t.askChain(s.Chain, " FOR UPDATE")}
	t.askSlots(&in.stood, "s.id = $3", s.Chain, int64(s.ID))
	t.ask("SELECT "+column.Terms+" FROM term WHERE epoch = $1::int8 AND shard = $2::int8 AND term = $3", func(scan column.Scan) error {
		r, err := column.Term(scan)
		in.term = &r
		return err
	}, epoch, shard, int64(s.Term))
	if a.Void {
		return in
	}
	t.ask("SELECT settle FROM topology WHERE epoch = $1::int8", func(scan column.Scan) error {
		in.settles = new(bool)
		return scan(in.settles)
	}, epoch)
	in.settings = t.askSettings("")
	if len(a.Refs) > 0 || len(a.Following) > 0 {
		t.ask("SELECT nextval(pg_get_serial_sequence('object', 'id')) FROM generate_series(0, $1::int8)", func(scan column.Scan) error {
			in.objects = append(in.objects, 0)
			return scan(&in.objects[len(in.objects)-1])
		}, int64(len(a.Following)))
	}
	return in
}

func bytesOf(names []string) [][]byte {
	out := make([][]byte, len(names))
	for i, n := range names {
		out[i] = []byte(n)
	}
	return out
}

// absorbVoid: only absorbed_end moves. A slot that may hold rows keeps a parked
// marker, which nothing passes, until a person accepts the loss.
func (t *tx) absorbVoid(a *catalog.Absorb, row *catalog.ChainRow) error {
	s := a.Slot
	s.Void = true
	t.insertSlot(&s, a.Key, false)
	if a.HoldsRows() {
		id := catalog.SettleID(s.Chain, s.ID)
		t.arm(catalog.DutySettle, id, a.Class, catalog.Parked.Sub(t.now))
		t.exec("UPDATE marker SET last_error = $1 WHERE duty = $2 AND id = $3", plain("void: "+a.Reason), string(catalog.DutySettle), id)
	}
	row.AbsorbedEnd++
	t.audit("void", s.Chain.String(), catalog.DescribeVoid(a))
	return t.putChain(row)
}

func (t *tx) insertSlot(s *catalog.SlotRow, key string, owed bool) {
	t.exec(`INSERT INTO slot (epoch, shard, id, first, next, bytes, uuid, prev, digest, term, sealed, closed, void, owed, key)
 VALUES ($1::int8, $2::int8, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15)`,
		int64(s.Epoch), int64(s.Shard), int64(s.ID), int64(s.First), int64(s.Next), s.Bytes, column.SlotUUID(s), s.Prev[:], int64(s.Digest), int64(s.Term),
		column.Nanos(s.Sealed), s.Closed, s.Void, owed, key)
}

// advanceChain records each slot, and moves the chain's cursors, consumers and term over it.
func (t *tx) advanceChain(slots []*catalog.Absorb, row *catalog.ChainRow, in *absorbing) error {
	term := in.term
	for _, a := range slots {
		t.insertSlot(&a.Slot, a.Key, *in.settles)
		if *in.settles {
			row.AddTransit(&a.Slot)
			t.arm(catalog.DutySettle, catalog.SettleID(row.Chain, a.Slot.ID), a.Class, 0)
		}
		next, slowestMoved := catalog.AdvanceChain(row, a, term)
		if slowestMoved {
			t.armTrim(row.Chain, in.settings)
		}
		term = &next
	}
	t.exec(`INSERT INTO term VALUES ($1::int8, $2::int8, $3, $4, $5, $6, $7)
 ON CONFLICT (epoch, shard, term) DO UPDATE SET first = excluded.first, last = excluded.last, last_seq = excluded.last_seq`,
		int64(term.Epoch), int64(term.Shard), int64(term.Term), term.Owner[:], int64(term.First), int64(term.Last), int64(term.LastSeq))
	return t.putChain(row)
}

// absorbRefs inserts one ref per chunk that is not wholly dead, and moves the streams'
// tips.
func (t *tx) absorbRefs(slots []*catalog.Absorb, row *catalog.ChainRow, in *absorbing) (inserted, dead int, err error) {
	names, lasts := tipsAfter(slots)
	if len(names) == 0 {
		return 0, 0, nil
	}
	streams, err := t.moveTips(names, lasts, row)
	if err != nil {
		return 0, 0, err
	}
	var fresh []*catalog.Stream
	var live []catalog.Ref
	objects := make(map[string]int64, len(slots))
	for i, a := range slots {
		for _, n := range a.StreamNames() {
			if streams[n] == nil {
				streams[n] = &catalog.Stream{Name: n}
				fresh = append(fresh, streams[n])
			}
		}
		refs, gone, err := catalog.PlaceRefs(a, row, streams)
		if err != nil {
			return 0, 0, err
		}
		dead += gone
		if len(refs) == 0 {
			continue
		}
		r := &refs[0]
		objects[r.Key] = in.objects[i]
		t.exec("INSERT INTO object (id, key, kind, class, revision, generation) VALUES ($1, $2, $3, $4, $5, $6)",
			in.objects[i], r.Key, string(r.Kind), string(r.Class), int64(r.Revision), int64(r.Generation))
		live = append(live, refs...)
	}
	if err := t.createStreams(fresh, row.Shard); err != nil || len(live) == 0 {
		return 0, dead, err
	}
	for i := range live {
		live[i].StreamID = streams[live[i].Stream].ID
	}
	catalog.SortRefs(live) // the order of the table: fewer page visits
	return len(live), dead, t.insertRefs(live, func(r *catalog.Ref) int64 { return objects[r.Key] })
}

// tipsAfter returns the names of the slots' streams in order, and the last seq of each.
func tipsAfter(slots []*catalog.Absorb) (names []string, lasts []int64) {
	var refs []*catalog.Ref
	for _, a := range slots {
		for i := range a.Refs {
			refs = append(refs, &a.Refs[i])
		}
	}
	if len(slots) > 1 { // the refs of one slot are in this order
		slices.SortFunc(refs, func(a, b *catalog.Ref) int {
			return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Last, b.Last))
		})
	}
	for i, r := range refs {
		if isLast := i+1 == len(refs) || refs[i+1].Stream != r.Stream; isLast {
			names, lasts = append(names, r.Stream), append(lasts, int64(r.Last))
		}
	}
	return names, lasts
}

// moveTips moves the tip of each existing stream to its last row in the slots, and returns the streams as they
// were before. It uses one statement, in the order of the names. If a guard fails later, the rollback undoes it.
func (t *tx) moveTips(names []string, lasts []int64, row *catalog.ChainRow) (map[string]*catalog.Stream, error) {
	out := make(map[string]*catalog.Stream, len(names))
	// A stream stays deleted if all that comes is dead: below its live_from or the watermark.
	err := t.query(`UPDATE stream s SET before_epoch = s.last_epoch, before_seq = s.last_seq, last_epoch = $3::int8, last_seq = n.last, last_shard = $4::int8,
  deleted = s.deleted AND (($3::int8, n.last) < (s.live_epoch, s.live_seq) OR n.last <= $5::int8)
 FROM unnest($1::bytea[], $2::int8[]) n(name, last) WHERE s.name = n.name RETURNING s.id, s.name, s.live_epoch, s.live_seq, s.before_epoch, s.before_seq`, func(scan column.Scan) error {
		var s catalog.Stream
		var name []byte
		err := scan(&s.ID, &name, &s.LiveFrom.Epoch, &s.LiveFrom.Seq, &s.Last.Epoch, &s.Last.Seq)
		s.Name = string(name)
		out[s.Name] = &s
		return err
	}, bytesOf(names), lasts, int64(row.Epoch), int64(row.Shard), int64(row.WatermarkSeq))
	return out, err
}

// createStreams makes the rows of streams that come for the first time, with the tips that
// the slot leaves; one name has one id for ever. A name that another verb made meanwhile
// has its id: the absorb is run again, and finds it.
func (t *tx) createStreams(fresh []*catalog.Stream, shard segment.Shard) error {
	if len(fresh) == 0 {
		return nil
	}
	n := len(fresh)
	names, hashes, epochs, seqs := make([]string, n), make([]string, n), make([]int64, n), make([]int64, n)
	of := make(map[string]*catalog.Stream, n)
	for i, s := range fresh {
		hash, err := catalog.StreamHash(s.Name)
		if err != nil {
			return err
		}
		names[i], hashes[i], epochs[i], seqs[i] = s.Name, hash, int64(s.Last.Epoch), int64(s.Last.Seq)
		of[s.Name] = s
	}
	made := 0
	if err := t.query(`INSERT INTO stream (name, hash, last_epoch, last_seq, last_shard, live_epoch, live_seq, before_epoch, before_seq, deleted, created)
 SELECT j.name, j.hash, j.epoch, j.seq, $5::int8, 0, 0, 0, 0, false, $6 FROM unnest($1::bytea[], $2::text[], $3::int8[], $4::int8[]) j(name, hash, epoch, seq)
 ON CONFLICT (name) DO NOTHING RETURNING id, name`, func(scan column.Scan) error {
		var id int64
		var name []byte
		err := scan(&id, &name)
		made++
		of[string(name)].ID = id
		return err
	}, bytesOf(names), hashes, epochs, seqs, int64(shard), column.Nanos(t.now)); err != nil {
		return err
	}
	if made != n {
		return fmt.Errorf("%w: %d of %d streams", errMoved, made, n)
	}
	return nil
}
