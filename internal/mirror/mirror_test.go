package mirror

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var testSegment = mirrortable.Segment{
	Chain: segment.Chain{Epoch: 1, Shard: 2}, Term: 3, ID: 4, UUID: uuid.UUID{15: 5}, Prev: uuid.UUID{15: 6}, Base: 7,
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fixedKey(t testing.TB) *Key {
	t.Helper()
	key, err := parseKey(uuid.UUID{15: 1}, bytes.Repeat([]byte{formatVersion}, 1+secretBytes))
	check(t, err)
	return key
}

// openFile returns an unsealed segment with one row per payload, and the offset after each row.
func openFile(t testing.TB, payloads ...string) (file []byte, ends []int64) {
	t.Helper()
	s := testSegment
	start, err := segment.AppendStart(nil, &segment.Start{Chain: s.Chain, ID: s.ID, Base: s.Base, Term: s.Term, Prev: s.Prev, Created: 1})
	check(t, err)
	file, err = segment.AppendFrame(segment.AppendHeader(nil, s.UUID), s.UUID, segment.HeaderBytes, segment.KindStart, 0, start)
	check(t, err)
	for i, payload := range payloads {
		batch, err := segment.AppendBatch(nil, &segment.Batch{Stream: "s", First: s.Base + segment.Seq(i), Rows: []segment.Row{{Time: 1, Payload: []byte(payload)}}})
		check(t, err)
		file, err = segment.AppendFrame(file, s.UUID, int64(len(file)), segment.KindBatch, 0, batch)
		check(t, err)
		ends = append(ends, int64(len(file)))
	}
	return file, ends
}

func TestPieceHidesPayloadsAndIsBoundToItsPlace(t *testing.T) {
	t.Parallel()
	key := fixedKey(t)
	file, _ := openFile(t, "a secret", string(make([]byte, 4000)))
	piece, err := key.Seal(testSegment, 0, testSegment.Base, file)
	check(t, err)
	if piece.Next != 9 || !slices.Equal(piece.Streams, []int64{mirrortable.StreamHash("s")}) || len(piece.Data) > 1000 || bytes.Contains(piece.Data, []byte("secret")) {
		t.Errorf("got next seq %d, streams %v and data %q", piece.Next, piece.Streams, piece.Data)
	}
	if raw, err := key.open(&piece); err != nil || !bytes.Equal(raw, file) {
		t.Errorf("the piece opens as %d bytes: %v", len(raw), err)
	}
	for name, change := range map[string]func(*mirrortable.Piece){
		"shard":   func(p *mirrortable.Piece) { p.Chain.Shard++ },
		"segment": func(p *mirrortable.Piece) { p.UUID[0]++ },
		"offset":  func(p *mirrortable.Piece) { p.From, p.To = p.From+1, p.To+1 },
		"seq":     func(p *mirrortable.Piece) { p.Next++ },
		"data":    func(p *mirrortable.Piece) { p.Data = p.Data[:len(p.Data)-1] },
	} {
		changed := piece
		change(&changed)
		if _, err := key.open(&changed); !errors.Is(err, ErrDamaged) {
			t.Errorf("with another %s: got %v, want ErrDamaged", name, err)
		}
	}
	file[len(file)-1]++
	if _, err := key.Seal(testSegment, 0, testSegment.Base, file); !errors.Is(err, ErrDamaged) {
		t.Errorf("a corrupt frame was sealed: %v", err)
	}
}

// A piece that an earlier build stored must still open.
func TestGoldenPiece(t *testing.T) {
	t.Parallel()
	file, _ := openFile(t, "row")
	data, err := hex.DecodeString("0196a6914cb1236d6586feaf918d11c17fe59169238fb64bd00ea55a8487f41b778ce4201e991b004d2cac561a5c26877cbdb77fa6637b8d2c5dcd4c8933c53fa96944d4dd634172c0230b835e6c5bb98808792151ebe88c7dec960ff612c1883dbad64b98561bf94911d565617c537f76b32a7fefe67aaea0d2ef7b9b")
	check(t, err)
	raw, err := fixedKey(t).open(&mirrortable.Piece{Segment: testSegment, To: int64(len(file)), First: 7, Next: 8, Data: data})
	if err != nil || !bytes.Equal(raw, file) {
		t.Errorf("got %x, %v", raw, err)
	}
}

// storedPieces is a mirror with fixed pieces, one per page.
type storedPieces struct {
	catalog.NoMirror
	pieces   []mirrortable.Piece
	absorbed segment.Seq
}

func (m *storedPieces) Read(_ context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	page := mirrortable.Page{NextSeq: map[segment.Chain]segment.Seq{testSegment.Chain: m.absorbed}}
	if i := slices.IndexFunc(m.pieces, func(p mirrortable.Piece) bool { return p.Cursor().Compare(q.After[0]) > 0 }); i >= 0 {
		page.Pieces, page.More = m.pieces[i:i+1], i+1 < len(m.pieces)
	}
	return page, nil
}

func TestNextSegment(t *testing.T) {
	t.Parallel()
	key := fixedKey(t)
	file, ends := openFile(t, "a", "b", "c")
	offsets := append([]int64{0}, ends...)
	piece := func(from, to int) mirrortable.Piece {
		p, err := key.Seal(testSegment, offsets[from], testSegment.Base+segment.Seq(from), file[offsets[from]:offsets[to]])
		check(t, err)
		return p
	}
	corrupt, keyless := piece(1, 2), piece(1, 2)
	corrupt.Data[20]++
	keyless.Key[0]++
	want, err := sealed(slices.Clone(file))
	check(t, err)
	_, err = segment.PlanBundle(bytes.NewReader(want), int64(len(want)))
	check(t, err)

	for name, c := range map[string]struct {
		pieces   []mirrortable.Piece
		absorbed segment.Seq
		lostFrom segment.Seq
		err      error
	}{
		"adjacent":             {pieces: []mirrortable.Piece{piece(0, 1), piece(1, 3)}},
		"overlapping":          {pieces: []mirrortable.Piece{piece(0, 1), piece(0, 2), piece(1, 3)}},
		"corrupt, but covered": {pieces: []mirrortable.Piece{piece(0, 1), corrupt, piece(1, 3)}},
		"corrupt":              {pieces: []mirrortable.Piece{piece(0, 1), corrupt, piece(2, 3)}, lostFrom: 8, err: ErrDamaged},
		"key missing":          {pieces: []mirrortable.Piece{piece(0, 1), keyless, piece(2, 3)}, lostFrom: 8, err: ErrDamaged},
		"no start":             {pieces: []mirrortable.Piece{piece(1, 3)}, lostFrom: 7, err: ErrDamaged},
		"absorbed meanwhile":   {absorbed: 3, err: ErrAbsorbed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
			check(t, err)
			ring := NewKeyring(objstore.Classes{string(segment.ClassStandard): {store}})
			ring.keys[key.ID] = key
			row := &catalog.ChainRow{Chain: testSegment.Chain, LastUUID: testSegment.Prev, NextSeq: testSegment.Base}
			got, err := ring.NextSegment(t.Context(), &storedPieces{pieces: c.pieces, absorbed: row.NextSeq + c.absorbed}, row,
				[]mirrortable.Extent{{Segment: testSegment, Next: 10, To: ends[2]}})
			var damage *DamageError
			if !errors.Is(err, c.err) || err == nil && !bytes.Equal(got, want) || errors.As(err, &damage) && (damage.From != c.lostFrom || damage.Next != 10) {
				t.Errorf("got %d bytes and %v; want %v from seq %d", len(got), err, c.err, c.lostFrom)
			}
		})
	}
}

func FuzzPiece(f *testing.F) {
	key := fixedKey(f)
	file, _ := openFile(f, "a", string(make([]byte, 300)))
	f.Add(file)
	f.Add([]byte{codecS2, 3, 8, 'a', 'b', 'c'})
	f.Fuzz(func(t *testing.T, b []byte) {
		if raw, err := decompress(b, 3); err == nil && len(raw) != 3 {
			t.Errorf("decompressed to %d bytes", len(raw))
		}
		if _, err := key.open(&mirrortable.Piece{Data: b}); !errors.Is(err, ErrDamaged) {
			t.Errorf("arbitrary bytes opened: %v", err)
		}
		if piece, err := key.Seal(testSegment, 0, testSegment.Base, b); err == nil {
			if raw, err := key.open(&piece); err != nil || !bytes.Equal(raw, b) {
				t.Errorf("the piece does not open as its frames: %v", err)
			}
		}
	})
}
