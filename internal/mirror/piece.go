package mirror

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

// ErrDamaged means that mirrored rows cannot be decoded, and that retrying will not help.
var ErrDamaged = errors.New("mirrored rows are damaged")

// MaxPieceBytes bounds the frames of one piece.
const MaxPieceBytes = 4 << 20

// The codecs of a piece.
const (
	codecNone = iota
	codecS2
)

// Seal makes a piece of the whole frames that begin at an offset of a segment file. first is the
// seq of the segment's next row at that offset. It verifies every frame.
func (k *Key) Seal(s mirrortable.Segment, from int64, first segment.Seq, raw []byte) (mirrortable.Piece, error) {
	return new(Sealer).Seal(k, s, from, first, raw)
}

// Effort is how hard a Sealer compresses.
type Effort int

// The efforts.
const (
	Fast    Effort = iota
	Smaller        // takes about twice as long
	Uncompressed
)

// Sealer makes one piece at a time, and reuses its memory.
type Sealer struct {
	Effort Effort
	plain  []byte
}

// Seal is as Key.Seal.
func (e *Sealer) Seal(k *Key, s mirrortable.Segment, from int64, first segment.Seq, raw []byte) (mirrortable.Piece, error) {
	p := mirrortable.Piece{Segment: s, From: from, To: from + int64(len(raw)), First: first, Next: first, Key: k.ID}
	for frame, err := range Frames(&p, raw) {
		if err != nil {
			return p, err
		}
		stream, seq, rows, err := segment.BatchSpan(frame.Payload)
		if err != nil || seq != p.Next {
			return p, damaged(&p, errors.Join(fmt.Errorf("expected a batch at seq %d", p.Next), err))
		}
		p.Next += segment.Seq(rows)
		p.Streams = append(p.Streams, mirrortable.StreamHash(stream))
	}
	slices.Sort(p.Streams)
	p.Streams = slices.Compact(p.Streams)

	plain := e.compress(raw)
	p.Data = append(make([]byte, 0, 1+len(plain)+k.aead.Overhead()), formatVersion)
	p.Data = k.aead.Seal(p.Data, nil, plain, place(&p))
	return p, nil
}

// compress returns a codec and the bytes, which are valid until the next call.
func (e *Sealer) compress(raw []byte) []byte {
	e.plain = slices.Grow(e.plain, 1+s2.MaxEncodedLen(len(raw)))
	plain, n := e.plain[:cap(e.plain)], len(raw)
	// A Snappy block is also an S2 block, and about as small. The encoders for S2 itself are deprecated.
	switch e.Effort {
	case Fast:
		n = len(s2.EncodeSnappy(plain[1:], raw))
	case Smaller:
		n = len(s2.EncodeSnappyBetter(plain[1:], raw))
	}
	if n >= len(raw) {
		return append(append(plain[:0], codecNone), raw...)
	}
	plain[0] = codecS2
	return plain[:1+n]
}

func (k *Key) open(p *mirrortable.Piece) ([]byte, error) {
	if len(p.Data) == 0 || p.Data[0] != formatVersion {
		return nil, damaged(p, errors.New("unknown format"))
	}
	plain, err := k.aead.Open(nil, nil, p.Data[1:], place(p))
	if err != nil {
		return nil, damaged(p, err)
	}
	raw, err := decompress(plain, p.To-p.From)
	if err != nil {
		return nil, damaged(p, err)
	}
	return raw, nil
}

func decompress(plain []byte, size int64) ([]byte, error) {
	switch {
	case len(plain) == 0 || size > MaxPieceBytes:
	case plain[0] == codecNone && int64(len(plain)-1) == size:
		return plain[1:], nil
	case plain[0] == codecS2:
		if n, err := s2.DecodedLen(plain[1:]); err == nil && int64(n) == size {
			return s2.Decode(nil, plain[1:])
		}
	}
	return nil, errors.New("unknown codec or wrong length")
}

// place is the additional data of a piece's cipher.
func place(p *mirrortable.Piece) []byte {
	b := append(append(make([]byte, 0, 104), p.UUID[:]...), p.Prev[:]...)
	for _, n := range [...]uint64{
		uint64(p.Chain.Epoch), uint64(p.Chain.Shard), uint64(p.Term), uint64(p.ID), uint64(p.Base),
		uint64(p.From), uint64(p.To), uint64(p.First), uint64(p.Next),
	} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

// Batches yields the payload of each batch frame in the bytes of a piece, for segment.DecodeBatch.
// Payloads alias raw. An error is ErrDamaged, and ends the sequence.
func Batches(p *mirrortable.Piece, raw []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for frame, err := range Frames(p, raw) {
			if frame.Kind != segment.KindGap && !yield(frame.Payload, err) {
				return
			}
		}
	}
}

// Frames is like Batches, but yields the batch and gap frames.
func Frames(p *mirrortable.Piece, raw []byte) iter.Seq2[segment.Frame, error] {
	return func(yield func(segment.Frame, error) bool) {
		for at := max(0, segment.HeaderBytes-p.From); at < int64(len(raw)); {
			frame, n, err := segment.ParseFrame(raw[at:], p.UUID, p.From+at)
			if err != nil {
				yield(segment.Frame{}, damaged(p, err))
				return
			}
			if frame.Kind.HasSeqs() && !yield(frame, nil) {
				return
			}
			at += int64(n)
		}
	}
}

func damaged(p *mirrortable.Piece, cause error) error {
	return fmt.Errorf("%w: bytes %d to %d of segment %d of chain %s: %w", ErrDamaged, p.From, p.To, p.ID, p.Chain, cause)
}
