package streamops

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/segment"
)

// arrivals maps a chain's seqs to a time by which they had arrived: the seal time of their slot,
// or of a slightly later one. The catalog merges the records of deleted slots, and a rebuild
// loses them, so the times are stored separately before slots are deleted.
type arrivals struct {
	nextSlot segment.ID // the first slot that marks does not cover
	marks    []mark     // next increases, and unixMilli never decreases

	version int64 // of the stored record
	// guessed means that the current time replaced a wrong seal time. Unless that is stored, the
	// rows never get older.
	guessed bool
}

// mark records that all rows before next had arrived by unixMilli.
type mark struct {
	next      segment.Seq
	unixMilli int64
}

const (
	arrivalsPrefix = statetable.Arrivals
	arrivalsFormat = 1
	// Merging marks delays a row by at most 1/precision of its age, or minGapMilli. That leaves
	// fewer than 3,000 marks for a year of continuous writes.
	precision   = 100
	minGapMilli = 1000
	// futureSeal is how far a seal time may be ahead of the catalog's clock before it counts as wrong.
	futureSeal = time.Minute
)

// arrivedBy returns the seq before which all rows had arrived by t, and the time of the next
// mark, which is zero if there is none.
func (a *arrivals) arrivedBy(t time.Time) (below segment.Seq, next time.Time) {
	i := sort.Search(len(a.marks), func(i int) bool { return a.marks[i].unixMilli > t.UnixMilli() })
	if i > 0 {
		below = a.marks[i-1].next
	}
	if i < len(a.marks) {
		next = time.UnixMilli(a.marks[i].unixMilli)
	}
	return below, next
}

// timeOf returns the time by which a row had arrived, or zero if no mark covers it.
func (a *arrivals) timeOf(seq segment.Seq) time.Time {
	i := sort.Search(len(a.marks), func(i int) bool { return a.marks[i].next > seq })
	if i == len(a.marks) {
		return time.Time{}
	}
	return time.UnixMilli(a.marks[i].unixMilli).UTC()
}

// add appends a slot that was read from the catalog before now.
func (a *arrivals) add(s *catalog.SlotRow, now time.Time) {
	a.nextSlot = s.ID + 1
	last := mark{next: 1}
	if n := len(a.marks); n > 0 {
		last = a.marks[n-1]
	}
	if s.Void || s.Next <= last.next {
		return
	}
	sealed := s.Sealed
	if sealed.Unix() <= 0 || sealed.After(now.Add(futureSeal)) {
		sealed, a.guessed = now, true
	}
	roundedUp := sealed.Add(time.Millisecond - 1).UnixMilli()
	a.marks = append(a.marks, mark{s.Next, max(roundedUp, last.unixMilli)})
}

// thin drops each mark whose neighbours are close together for their age. Its rows get the later
// neighbour's time.
func (a *arrivals) thin(now time.Time) {
	kept := a.marks[:0]
	for _, m := range a.marks {
		gap := max((now.UnixMilli()-m.unixMilli)/precision, minGapMilli)
		if n := len(kept); n >= 2 && m.unixMilli-kept[n-2].unixMilli <= gap {
			kept = kept[:n-1]
		}
		kept = append(kept, m)
	}
	a.marks = kept
}

// encode writes uvarints: the format, nextSlot, and each mark's distances from the previous one.
func (a *arrivals) encode() []byte {
	b := binary.AppendUvarint([]byte{arrivalsFormat}, uint64(a.nextSlot))
	var last mark
	for _, m := range a.marks {
		b = binary.AppendUvarint(b, uint64(m.next-last.next))
		b = binary.AppendUvarint(b, uint64(m.unixMilli-last.unixMilli))
		last = m
	}
	return b
}

func decodeArrivals(b []byte) (_ *arrivals, ok bool) {
	var fields []uint64
	for len(b) > 0 {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > math.MaxInt64 {
			return nil, false
		}
		fields, b = append(fields, v), b[n:]
	}
	if len(fields) == 0 || len(fields)%2 != 0 || fields[0] != arrivalsFormat {
		return nil, false
	}
	a := &arrivals{nextSlot: segment.ID(fields[1])}
	var last mark
	for i := 2; i < len(fields); i += 2 {
		m := mark{last.next + segment.Seq(fields[i]), last.unixMilli + int64(fields[i+1])}
		if m.next <= last.next || m.unixMilli < last.unixMilli {
			return nil, false
		}
		a.marks, last = append(a.marks, m), m
	}
	return a, true
}

func (m *Manager) storedArrivals(ctx context.Context, c segment.Chain) (*arrivals, error) {
	rec, err := m.state.GetState(ctx, arrivalsPrefix+c.String())
	if errors.Is(err, catalog.ErrNotFound) {
		return &arrivals{nextSlot: 1}, nil
	}
	if err != nil {
		return nil, err
	}
	a, ok := decodeArrivals(rec.Value)
	if !ok {
		// The slots' rows replace it. Merged rows have their latest time, so nothing expires early.
		a = &arrivals{nextSlot: 1}
	}
	a.version = rec.Version
	return a, nil
}

// addNewSlots extends a to the end of its chain.
func (m *Manager) addNewSlots(ctx context.Context, c segment.Chain, a *arrivals) error {
	for {
		slots, err := m.cat.Slots(ctx, c, a.nextSlot, batchSize)
		if err != nil || len(slots) == 0 {
			return err
		}
		now, err := m.cat.Now(ctx)
		if err != nil {
			return err
		}
		for i := range slots {
			a.add(&slots[i], now)
		}
		if a.thin(now); len(slots) < batchSize {
			return nil
		}
	}
}

func (m *Manager) arrivalsOf(ctx context.Context, c segment.Chain) (*arrivals, error) {
	a, err := m.storedArrivals(ctx, c)
	if err != nil {
		return nil, err
	}
	return a, m.addNewSlots(ctx, c, a)
}

// RecordArrivals stores the arrival times of a chain's slots.
func (m *Manager) RecordArrivals(ctx context.Context, c segment.Chain) error {
	return m.recordArrivals(ctx, c, math.MaxInt64)
}

// recordLongChains keeps lookups short in chains whose slots are not being deleted.
func (m *Manager) recordLongChains(ctx context.Context, chains []catalog.ChainRow) (err error) {
	for i := range chains {
		if row := &chains[i]; row.AbsorbedEnd > row.Trimmed+batchSize {
			err = errors.Join(err, m.recordArrivals(ctx, row.Chain, row.AbsorbedEnd-batchSize))
		}
	}
	return err
}

// recordArrivals does nothing if the slots before end are recorded already.
func (m *Manager) recordArrivals(ctx context.Context, c segment.Chain, end segment.ID) error {
	err := statetable.Retry(ctx, func() error {
		a, err := m.storedArrivals(ctx, c)
		if err != nil || a.nextSlot >= end {
			return err
		}
		recorded := a.nextSlot
		if err := m.addNewSlots(ctx, c, a); err != nil || a.nextSlot == recorded {
			return err
		}
		_, err = m.state.UpdateState(ctx, catalog.StateChange{Key: arrivalsPrefix + c.String(), Value: a.encode(), Expect: a.version})
		return err
	})
	if err != nil {
		return fmt.Errorf("record the arrival times of chain %s: %w", c, err)
	}
	return nil
}
