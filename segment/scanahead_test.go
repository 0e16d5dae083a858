package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// sizedSegment has one batch for each payload size, and is not sealed.
func sizedSegment(t *testing.T, sizes ...int) *builder {
	b, random := newBuilder(t, uuidOf(1), plainStart()), rand.NewChaCha8([32]byte{})
	for _, n := range sizes {
		payload := make([]byte, n)
		mustDo(random.Read(payload))(t)
		b.batch("s", Row{Payload: payload})
	}
	return b
}

// wantAllLikeNext compares every frame after the scan has ended, so it also checks that
// payloads stay valid.
func wantAllLikeNext(t *testing.T, name string, file []byte) (err error) {
	t.Helper()
	all := mustDo(NewScanner(bytes.NewReader(file), int64(len(file))))(t)
	var frames []Frame
	for f, failed := range all.All() {
		if err = failed; err == nil {
			frames = append(frames, *f)
		}
	}
	next := mustDo(NewScanner(bytes.NewReader(file), int64(len(file))))(t)
	for i, got := range frames {
		if want, err := next.Next(); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: frame %d differs (%v)", name, i, err)
		}
	}
	_, want := next.Next()
	if errors.Is(want, io.EOF) != (err == nil) || err != nil && fmt.Sprint(want) != err.Error() {
		t.Errorf("%s: %v after %d frames, want %v", name, err, len(frames), want)
	}
	if err == nil && all.Digest() != next.Digest() || all.Offset() != next.Offset() {
		t.Errorf("%s: digest %x at %d, want %x at %d", name, all.Digest(), all.Offset(), next.Digest(), next.Offset())
	}
	return err
}

func TestAllEqualsNext(t *testing.T) {
	t.Parallel()
	for name, sizes := range map[string][]int{
		"below the threshold":     slices.Repeat([]int{1000}, 600),
		"small frames":            slices.Repeat([]int{1000}, 1500),
		"mixed frames":            slices.Repeat([]int{0, 100_000, 7, scanWindow, 5000}, 4),
		"too large to read ahead": {1000, scanWindow, aheadMaxFrame, 1000, scanWindow, 1000},
	} {
		b := sizedSegment(t, sizes...)
		unsealed := slices.Clone(b.b)
		file := b.seal()
		if err := errors.Join(wantAllLikeNext(t, name, file), wantAllLikeNext(t, name+", unsealed", unsealed)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		at := b.starts[len(b.starts)*2/3]
		flipped := func(off int64) []byte {
			c := slices.Clone(file)
			c[off] ^= 4
			return c
		}
		// Only the Seal's digest covers a frame that was rewritten with valid CRCs.
		rewritten := slices.Clone(file)
		SealFrameHeader(rewritten[at:], b.u, at, 0)
		for damage, file := range map[string][]byte{
			"short length": flipped(at), "long length": flipped(at + 2), "payload": flipped(at + FrameHeaderBytes + 2),
			"cut header": file[:at+3], "cut payload": file[:at+FrameHeaderBytes+1],
			"zeros": append(unsealed, make([]byte, 2*scanWindow)...), "rewritten": rewritten,
		} {
			if wantAllLikeNext(t, name+", "+damage, file) == nil {
				t.Errorf("%s, %s: no error", name, damage)
			}
		}
	}
}

func TestAllPayloadsMayBeChanged(t *testing.T) {
	t.Parallel()
	for _, frames := range []int{10, 1500} {
		file := sizedSegment(t, slices.Repeat([]int{1000}, frames)...).seal()
		s := mustDo(NewScanner(bytes.NewReader(file), int64(len(file))))(t)
		for f, err := range s.All() {
			if err != nil {
				t.Fatalf("%d frames: %v", frames, err)
			}
			clear(f.Payload)
		}
		if s.Sealed() == nil {
			t.Errorf("%d frames: no Seal", frames)
		}
	}
}

// meteredFile counts the bytes read, and fails reads that go past failAt.
type meteredFile struct {
	b      []byte
	failAt int64
	read   atomic.Int64
}

func (m *meteredFile) ReadAt(p []byte, off int64) (int, error) {
	if off+int64(len(p)) > m.failAt {
		return 0, io.ErrClosedPipe
	}
	m.read.Add(int64(len(p)))
	return copy(p, m.b[off:]), nil
}

func TestAllReads(t *testing.T) {
	t.Parallel()
	file := sizedSegment(t, slices.Repeat([]int{100_000}, 40)...).seal()
	size := int64(len(file))
	scan := func(failAt int64, frames uint32) (s *Scanner, read int64, err error) {
		f := &meteredFile{b: file, failAt: failAt}
		s = mustDo(NewScanner(f, size))(t)
		for _, err = range s.All() {
			if s.Frames() == frames {
				break
			}
		}
		return s, f.read.Load(), err
	}
	if _, read, err := scan(size, 0); err != nil || read > size+2*scanWindow {
		t.Errorf("read %d bytes of a file of %d: %v", read, size, err)
	}
	if _, _, err := scan(size/2, 0); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a failed read gives %v", err)
	}
	s, read, err := scan(size, 2)
	if err != nil || read > (aheadBlocks+4)*scanWindow {
		t.Errorf("read %d bytes for two frames: %v", read, err)
	}
	for _, failed := range s.All() {
		err = failed
	}
	if err != nil || s.Sealed() == nil {
		t.Errorf("continuing after an early stop: %v", err)
	}
}

// slowFile counts each read when it begins.
type slowFile struct{ meteredFile }

func (f *slowFile) ReadAt(p []byte, off int64) (int, error) {
	defer time.Sleep(time.Millisecond)
	return f.meteredFile.ReadAt(p, off)
}

// The scan is repeated because a goroutine that can either send or stop chooses at random.
func TestAllBeginsNoReadAfterABreak(t *testing.T) {
	t.Parallel()
	file := sizedSegment(t, slices.Repeat([]int{100_000}, 40)...).seal()
	size := int64(len(file))
	synctest.Test(t, func(t *testing.T) {
		for range 20 {
			f := &slowFile{meteredFile{b: file, failAt: size}}
			var beforeBreak int64
			for range mustDo(NewScanner(f, size))(t).All() {
				synctest.Wait() // until the next read is in progress
				beforeBreak = f.read.Load()
				break
			}
			if extra := f.read.Load() - beforeBreak; extra != 0 {
				t.Fatalf("read %d bytes after the break", extra)
			}
		}
	})
}
