//go:build unix

package faultproxy

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// TestDamagedBodies: bytes that change on their way to the store are refused by it,
// every time, and nothing stands.
func TestDamagedBodies(t *testing.T) {
	cells(t, func(t *testing.T, c *cell) {
		each(t, c, publishes, func(t *testing.T, m mutation, key string) {
			for at, name := range []string{"first", "middle", "last"} {
				key := key + "/" + name
				known := m.prepare(t, c, key)
				spot := func(body []byte) int { return at * (len(body) - 1) / 2 }
				c.under(t, &Rule{Name: "damage", Ops: bodies, Fault: FlipRequest{At: spot}})
				only(t, name, m.do(t.Context(), c.store(t, nil), key, known, m.body(1)), objstore.ErrUnavailable)
				c.holds(t, key, m.untouched())
				if ups := c.uploads(t, key); len(ups) > 0 {
					t.Errorf("uploads left: %v", ups)
				}
			}
		})
	})
}

// TestDamagedDelete: a bulk delete whose list of keys changed on the way. versitygw
// checks the list's sum and deletes nothing.
//
// BUG(MinIO): it hangs the checks of Content-MD5, CRC32 and SHA-256 on the body's end, and
// its XML decoder stops before that: it deletes what the damaged list names. Nothing of
// ours can prevent that but TLS, or one request a key. What the drivers do is tell the
// caller that the key it asked for is not gone, and which one is.
func TestDamagedDelete(t *testing.T) {
	cells(t, func(t *testing.T, c *cell) {
		for i, spot := range []Spot{EndOf("asked0"), EndOf("<Obj"), EndOf("</Key"), Byte(0)} {
			asked, near := fmt.Sprintf("d/%d/asked0", i), fmt.Sprintf("d/%d/asked1", i) // one bit apart
			for _, key := range []string{asked, near} {
				if _, err := c.past(t).PutOnce(t.Context(), key, []byte(key), nil); err != nil {
					t.Fatal(err)
				}
			}
			c.under(t, &Rule{Name: "damage", Ops: []objstore.Op{objstore.OpDelete}, Fault: FlipRequest{At: spot}})
			err := remove.do(t.Context(), c.store(t, nil), asked, "", nil)
			c.holds(t, asked, []byte(asked))
			if c.server.Kind == realstore.KindMinio && i == 0 {
				c.holds(t, near, nil) // the bug; when it is gone, so may be this case
				if !errors.Is(err, objstore.ErrCorrupt) || !strings.Contains(err.Error(), near) {
					t.Errorf("the caller is told %v, and %s is gone", err, near)
				}
				continue
			}
			if !is(err, objstore.ErrUnavailable, objstore.ErrInvalid, objstore.ErrAmbiguous) {
				t.Errorf("spot %d: the caller is told %v", i, err)
			}
			c.holds(t, near, []byte(near))
		}
	})
}

// TestDamagedComplete: a complete whose list of parts changed on the way makes no other
// object of them.
func TestDamagedComplete(t *testing.T) {
	cells(t, func(t *testing.T, c *cell) {
		spots := []Spot{EndOf("<PartNumber>1"), EndOf("<ETag>"), EndOf("<ETag>&#34;0"), EndOf("<Part>"), EndOf("</Part"), Byte(0), Byte(200)}
		for i, spot := range spots {
			key := fmt.Sprintf("c/%d", i)
			c.under(t, &Rule{Name: "damage", Ops: []objstore.Op{objstore.OpComplete}, Times: 1, Fault: FlipRequest{At: spot}})
			body := commit.body(byte(i))
			switch err := commit.do(t.Context(), c.store(t, nil), key, "", body); {
			case err == nil: // a bit without a meaning, or made again
				c.holds(t, key, body)
			case is(err, objstore.ErrInvalid, objstore.ErrUnavailable):
				c.holds(t, key, nil)
			default:
				t.Errorf("spot %d: %v", i, err)
			}
			if ups := c.uploads(t, key); len(ups) > 0 {
				t.Errorf("uploads left: %v", ups)
			}
		}
	})
}

// TestDamagedAnswer: bytes that change on their way back. A ranged read has no sum that
// the object layer could check, so that it hands on what it got; the layer above keeps
// sums of its own and must find out. It reads again, and a fault that stays is
// corruption, which names the object.
func TestDamagedAnswer(t *testing.T) {
	cells(t, func(t *testing.T, c *cell) {
		x := tiertest.New(t, func(objstore.Driver) objstore.Driver { return c.through })
		key := x.Slot(tiertest.Write{Stream: "s", Rows: 50, Size: 200}, tiertest.Write{Stream: "other", Rows: 5, Size: 100})
		whole := c.stands(t, key)
		once := &Rule{Name: "once", Ops: []objstore.Op{objstore.OpGet}, Times: 1, Fault: FlipBody{At: Byte(40)}}
		c.under(t, once)
		got, _, err := x.Store.ReadRange(t.Context(), key, 100, 100)
		if err != nil || bytes.Equal(got, whole[100:200]) || len(got) != 100 {
			t.Fatalf("the object layer: %d bytes, %v", len(got), err)
		}
		c.under(t, &Rule{Name: "once more", Ops: []objstore.Op{objstore.OpGet}, Times: 1, Fault: FlipBody{At: Byte(40)}})
		rows, err := readStream(t, x, "s")
		if err != nil || !sameRows(rows, x.Rows["s"]) {
			t.Errorf("damaged once: %d rows, %v", len(rows), err)
		}
		c.under(t, &Rule{Name: "always", Ops: []objstore.Op{objstore.OpGet}, Fault: FlipBody{At: Byte(40)}})
		if rows, err := readStream(t, x, "s"); !errors.Is(err, coldload.ErrCorrupt) || len(rows) != 0 {
			t.Errorf("damaged always: %d rows, %v", len(rows), err)
		}
	})
}

func readStream(t *testing.T, x *tiertest.Tier, stream string) (rows []coldload.Row, err error) {
	t.Helper()
	r, err := coldload.New(x.Catalog, x.Classes, coldload.Config{Clock: x.Clock.Now})
	if err != nil {
		t.Fatal(err)
	}
	for row, err := range r.Rows(t.Context(), stream, segment.Pos{}, segment.Pos{}) {
		if err != nil {
			return rows, err
		}
		rows = append(rows, coldload.Row{Epoch: row.Epoch, Row: row.Clone()})
	}
	return rows, nil
}

func sameRows(got []coldload.Row, want []segment.Row) bool {
	return slices.EqualFunc(got, want, func(g coldload.Row, w segment.Row) bool {
		return g.Seq == w.Seq && bytes.Equal(g.Payload, w.Payload)
	})
}
