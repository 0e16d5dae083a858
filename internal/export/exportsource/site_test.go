package exportsource

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

var errKilled = errors.New("killed")

// site is a deployment with one writer, whose bucket counts what exports download.
type site struct {
	*sitetest.Site
	writer      *sitetest.Writer
	fills       byte
	packEvery   int
	gets, bytes atomic.Int64
	// throughServer makes a request for each row, so that the cursor is current after each.
	throughServer bool
}

func onSite(t *testing.T, shards uint32, test func(*site)) {
	sitetest.Run(t, shards, func(_ *testing.T, x *sitetest.Site) {
		s := &site{Site: x, packEvery: packEvery}
		x.Reads = sitetest.Must(objstore.New(countingBucket{x.Bucket, s}, objstore.Config{}))(x.T)
		s.start()
		test(s)
	})
}

type countingBucket struct {
	objstore.Driver
	site *site
}

func (b countingBucket) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	body, info, err := b.Driver.Get(ctx, key, r, ifMatch)
	if err != nil {
		return nil, info, err
	}
	data, err := io.ReadAll(body)
	b.site.gets.Add(1)
	b.site.bytes.Add(int64(len(data)))
	return io.NopCloser(bytes.NewReader(data)), info, errors.Join(err, body.Close())
}

func (s *site) start() {
	s.writer = s.Start(func(*node.Node, *localtier.Writer, catalog.Topology) []sitetest.Task { return nil })
}

// add returns the position of the first row.
func (s *site) add(stream string, rows ...segment.Row) segment.Pos {
	result := sitetest.Must(s.writer.Log.Append(s.T.Context(), stream, rows, localtier.AckLocal))(s.T)
	return segment.Pos{Epoch: s.Newest().Epoch, Seq: result.First}
}

func (s *site) flush() { s.Must(s.writer.Log.Flush(s.T.Context())) }

// publish uploads one row for each name.
func (s *site) publish(streams ...string) {
	for _, name := range streams {
		s.add(name, segment.Row{Payload: []byte(name)})
	}
	s.flush()
}

// expire removes all published rows, as the retention of shards does.
func (s *site) expire() {
	for _, c := range sitetest.Must(s.Cat.Chains(s.T.Context()))(s.T) {
		w := catalog.Watermark{Chain: c.Chain, Seq: c.NextSeq - 1, Segment: c.AbsorbedEnd - 1, Term: c.Term}
		if w.Seq > c.WatermarkSeq {
			sitetest.Must(s.Node(nil).Catalog.RaiseWatermark(s.T.Context(), w))(s.T)
		}
	}
}

func (s *site) trim(stream string, below segment.Pos) {
	if _, err := s.Node(nil).Catalog.TrimStream(s.T.Context(), stream, below); !errors.Is(err, catalog.ErrNotFound) {
		s.Must(err)
	}
}

func (s *site) delete(stream string) {
	if _, err := s.Node(nil).Catalog.DeleteStream(s.T.Context(), stream); !errors.Is(err, catalog.ErrNotFound) {
		s.Must(err)
	}
}

func (s *site) forget(stream string) {
	s.delete(stream)
	s.Audit()
	s.Audit()
	s.Want(sitetest.ErrOf(s.Cat.Stream(s.T.Context(), stream)), catalog.ErrNotFound)
}

func (s *site) source() *Source { return sitetest.Must(New(s.Node(nil)))(s.T) }

func (s *site) reader() reader {
	if s.throughServer {
		return s.server(nil).remote()
	}
	source := s.source()
	source.packEvery = s.packEvery
	return source
}

// job is an export whose cursor passes through JSON between its runs.
type job struct {
	Query
	indexed  bool // it reads without the catalog
	indexAge time.Duration
	saved    []byte
	losses   []Loss
	stale    []Stale
	removals []Removal // of the last run
	result   Result
	onRow    func(*Row) error // errKilled ends the run after that row
}

func (s *site) run(j *job) (rows int) {
	s.T.Helper()
	var c Cursor
	if j.saved != nil {
		s.Must(json.Unmarshal(j.saved, &c))
	}
	source := s.reader()
	if j.indexed {
		create := func(context.Context) (catalog.Catalog, error) { return memory.New(memory.Options{}), nil }
		index := sitetest.Must(bucketindex.OfBuckets(s.T.Context(), s.Classes, bucketindex.Options{Create: create}))(s.T)
		defer func() { s.Must(index.Close()) }()
		indexed := sitetest.Must(New(index.Node))(s.T)
		source, indexed.packEvery = indexed, s.packEvery
		time.Sleep(j.indexAge)
	}
	var err, afterRow error
	j.removals = nil
	j.result, err = source.Read(s.Counted(), j.Query, &c, Handler{
		Row: func(r *Row) error {
			rows++
			if j.onRow != nil {
				afterRow = j.onRow(r)
			}
			return nil
		},
		Save:      func() error { return afterRow },
		SaveBytes: 1,
		Lost: func(losses []Loss) error {
			j.losses = append(j.losses, losses...)
			return nil
		},
		Stale: func(stale []Stale) error {
			j.stale = append(j.stale, stale...)
			return nil
		},
		Removed: func(removals []Removal) error {
			j.removals = append(j.removals, removals...)
			return nil
		},
		Progress: func(done, total uint64) {
			if done > total {
				s.T.Errorf("progress is %d of %d", done, total)
			}
		},
	})
	if !errors.Is(err, errKilled) {
		s.Must(err)
	}
	j.saved = sitetest.Must(json.Marshal(c))(s.T)
	return rows
}

func (s *site) wantRows(j *job, want int) {
	s.T.Helper()
	if got := s.run(j); got != want {
		s.T.Fatalf("exported %d rows, want %d", got, want)
	}
}

func (s *site) parts(q Query, n int) (jobs []*job) {
	q.Parts = n
	start := sitetest.Must(s.source().Start(s.T.Context(), q))(s.T)
	for q.Part = 1; q.Part <= n; q.Part++ {
		jobs = append(jobs, &job{Query: q, saved: start.Cursor})
	}
	return jobs
}
