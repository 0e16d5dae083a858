package localtier

import (
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// meteredFS counts the reads of files that are opened for reading.
type meteredFS struct {
	wal.FS
	reads, bytes atomic.Int64
}

type meteredFile struct {
	wal.File
	fs *meteredFS
}

func (m *meteredFS) Open(name string) (wal.File, error) {
	f, err := m.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return meteredFile{f, m}, nil
}

func (f meteredFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.reads.Add(1)
	f.fs.bytes.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

// Reads fetch little more than the frames they return: adjacent frames in large reads, and
// scattered ones with one read each.
func TestReadsFetchLittleExtra(t *testing.T) {
	t.Parallel()
	const rows, streams = 4096, 16
	disk := &meteredFS{FS: osFS()}
	ro, err := openReadOnly(t.Context(), filledDir(t, rows, streams), disk)
	if err != nil {
		t.Fatal(err)
	}
	scan := func() (int, error) {
		all, err := collectShard(ro.ReadShard(t.Context(), 1, 0))
		for i, r := range all {
			if r.Seq != segment.Seq(i+1) || string(r.Payload) != string(all[0].Payload) {
				t.Fatalf("row %d changed after it was returned", i+1)
			}
		}
		return len(all), err
	}
	stream := func() (n int, err error) {
		for _, err = range ro.Read(t.Context(), "stream-03", 1, 0) {
			n++
		}
		return n, err
	}
	for _, c := range []struct {
		name           string
		read           func() (int, error)
		rows, maxReads int
	}{
		{"first scan", scan, rows, 20},
		{"indexed scan", scan, rows, 28},
		{"one stream", stream, rows / streams, rows / streams},
	} {
		disk.reads.Store(0)
		disk.bytes.Store(0)
		if n, err := c.read(); err != nil || n != c.rows {
			t.Fatalf("%s: %d rows, %v", c.name, n, err)
		}
		if reads, bytes := disk.reads.Load(), disk.bytes.Load(); reads > int64(c.maxReads) || bytes > int64(c.rows)*1200 {
			t.Errorf("%s: %d reads of %d bytes for %d rows", c.name, reads, bytes, c.rows)
		}
	}
}

// Reads allocate per buffer, not per row, even if adjacent rows have different producers.
func TestReadsAllocateLittle(t *testing.T) {
	const rows = 4096
	ro, err := OpenReadOnly(t.Context(), filledDir(t, rows, 1))
	if err != nil {
		t.Fatal(err)
	}
	allocs := testing.AllocsPerRun(5, func() {
		n := 0
		for _, err := range ro.Read(t.Context(), "stream-00", 1, 0) {
			if n++; err != nil {
				t.Fatal(err)
			}
		}
		if n != rows {
			t.Fatalf("read %d rows, want %d", n, rows)
		}
	})
	if allocs > rows/2 {
		t.Errorf("%v allocations for %d rows", allocs, rows)
	}
}
