package segment

import (
	"cmp"
	"fmt"
	"io"
	"sync"
)

// BundleOptions is what a slot says beyond its segment.
type BundleOptions struct {
	Object  UUID
	Created int64  // Unix nanoseconds
	Writer  string // version of the program
	Sealed  int64  // when the segment was sealed
	ID      ID     // the slot's position; 0 means where the segment was opened
	Fence   bool
	Closed  bool

	// Helper, if set, is offered every other section of a large segment. TryGo either starts work
	// on another goroutine or returns false. The slot's bytes are the same in both cases.
	Helper interface{ TryGo(work func()) bool }
	// AwaitTurn, if set, is called before each other section is compressed. done is called before that is written.
	AwaitTurn func() (done func())
}

// Small slots can be written hundreds of times per second, so their buffers are reused.
const smallBundle = 8 << 20

var smallEncoders = sync.Pool{New: func() any { return new(sectionEncoder) }}

// WriteTo writes the slot's object, section by section. Each goroutine holds one chunk, or 4 MiB of
// small chunks, and their compressed form. The same bundle may be written again.
func (b *Bundle) WriteTo(w io.Writer, opt BundleOptions) (*Footer, error) {
	if (opt.Fence || opt.Closed) && !b.FenceOnly() {
		return nil, errFence
	}
	slot := b.Identity()
	slot.Fence, slot.Closed, slot.Sealed = opt.Fence, opt.Closed, opt.Sealed
	if opt.ID != 0 {
		slot.ID = opt.ID
	}
	f := &Footer{Kind: ObjSlot, Object: opt.Object, Created: opt.Created, Writer: opt.Writer, Slot: &slot}
	out := bundleWriter{b: b, o: NewObjectWriter(w, f), cutter: bundleCutter{b: b, rest: b.order}, awaitTurn: opt.AwaitTurn}
	out.o.f.Chunks = make([]Chunk, 0, len(b.streams)+int(b.slot.Length/ChunkReadTarget))
	if b.slot.Length <= smallBundle {
		out.encoder = smallEncoders.Get().(*sectionEncoder)
		defer smallEncoders.Put(out.encoder)
	} else {
		out.encoder = new(sectionEncoder)
	}
	out.encoder.now = opt.Sealed
	if opt.Helper != nil {
		out.helper, out.tryGo = &sectionEncoder{now: opt.Sealed}, opt.Helper.TryGo
	}
	for len(out.cutter.rest) > 0 {
		if err := out.writeNext(); err != nil {
			return nil, err
		}
	}
	return out.o.Finish()
}

// bundleWriter writes a bundle's chunks in order.
type bundleWriter struct {
	b       *Bundle
	o       *ObjectWriter
	cutter  bundleCutter
	encoder *sectionEncoder
	helper  *sectionEncoder // nil without BundleOptions.Helper
	tryGo   func(work func()) bool

	awaitTurn func() (done func()) // may be nil
}

// writeNext writes one section, or two of a large segment. Both are cut before either is compressed,
// so the chunks do not depend on whether that happens in parallel.
func (w *bundleWriter) writeNext() error {
	first, err := w.cutter.next(w.encoder)
	if err != nil {
		return err
	}
	if w.b.slot.Length <= sectionBytes || len(w.cutter.rest) == 0 {
		return w.writeSerially(first)
	}
	second, err := w.cutter.next(w.encoder)
	if err != nil {
		return err
	}
	if w.helper == nil {
		return w.writeSerially(first, second)
	}
	b, helper, helped := w.b, w.helper, make(chan error, 1)
	if !w.tryGo(func() { helped <- helper.encode(b, second) }) {
		return w.writeSerially(first, second)
	}
	err = w.writeSerially(first)
	if err = cmp.Or(err, <-helped); err != nil {
		return err
	}
	return w.add(w.helper.chunks)
}

func (w *bundleWriter) writeSerially(sections ...section) error {
	for _, s := range sections {
		if err := w.encode(s); err != nil {
			return err
		}
		if err := w.add(w.encoder.chunks); err != nil {
			return err
		}
	}
	return nil
}

func (w *bundleWriter) encode(s section) error {
	if w.awaitTurn != nil {
		done := w.awaitTurn()
		defer done()
	}
	return w.encoder.encode(w.b, s)
}

func (w *bundleWriter) add(chunks []encodedChunk) error {
	for i := range chunks {
		if err := w.o.add(chunks[i].meta, chunks[i].stored); err != nil {
			return fmt.Errorf("bundle segment %d: %w", uint64(w.b.slot.ID), err)
		}
	}
	w.cutter.observe(&chunks[len(chunks)-1])
	return nil
}
