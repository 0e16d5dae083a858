package relay

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/objstore"
)

const (
	// downloadTimeout limits one GET with its body.
	downloadTimeout = 3 * time.Second
	// downloadAttempts allow for the occasional error of a healthy store, since a failure closes connections.
	downloadAttempts = 2
	// keepTime is how long a download waits for late pointers and slow clients.
	keepTime = time.Second
	// A writer declines pointers for downloadPause after a failure, and for memoryPause without memory.
	downloadPause, memoryPause = 20 * time.Second, time.Second
)

// download is a section in memory, which all of its connections read.
type download struct {
	ready chan struct{}
	err   error                  // set before ready is closed
	data  atomic.Pointer[[]byte] // nil again once it is dropped

	unread  atomic.Int64
	allRead chan struct{}
}

func (d *download) markRead(bytes int) {
	if d.unread.Add(-int64(bytes)) == 0 {
		close(d.allRead)
	}
}

// downloader shares one GET among the pointers to a section.
type downloader struct {
	links *Links

	mu         sync.Mutex
	active     map[section]*download
	paused     suspension
	shortUntil time.Time // the end of the pause after a lack of memory
}

// join returns the download of a section, or nil if there is no memory for it. payer reports the GETs of a new one.
func (ds *downloader) join(s section, payer *sender) *download {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d := ds.active[s]; d != nil {
		return d
	}
	if !ds.links.memory.reserveDownload(s.end - s.start) {
		ds.shortUntil = time.Now().Add(memoryPause)
		return nil
	}
	d := &download{ready: make(chan struct{}), allRead: make(chan struct{})}
	d.unread.Store(int64(s.end - s.start))
	ds.active[s] = d
	go ds.run(s, d, payer) // it may outlive that connection, and ends by its timeouts
	return d
}

func (ds *downloader) run(s section, d *download, payer *sender) {
	data := make([]byte, s.end-s.start)
	from := rangeReader{links: ds.links, payer: payer}
	d.err = from.read(context.Background(), s, data)
	d.data.Store(&data)
	close(d.ready)
	select {
	case <-d.allRead:
	case <-time.After(keepTime):
	}
	d.data.Store(nil)
	ds.links.memory.release(s.end - s.start)
	ds.mu.Lock()
	defer ds.mu.Unlock()
	delete(ds.active, s)
}

// fail returns the reason for closing a connection.
func (ds *downloader) fail(key string, err error) error {
	ds.links.counts.failedDownloads.Add(1)
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if ds.paused.begin(time.Now(), downloadPause) {
		ds.links.opts.Logger.Warn("cannot download a relay object, so its Kafka clients must reconnect; check the bucket and its permissions for relay/",
			"key", key, "pause", ds.paused.length, "error", err)
	}
	return fmt.Errorf("download %s: %s", key, err.Error()) // an io.EOF must not pass for an orderly close
}

// declineFor returns how long this writer wants no pointers.
func (ds *downloader) declineFor() time.Duration {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	return max(time.Until(ds.paused.until), time.Until(ds.shortUntil), 0)
}

// rangeReader serves consecutive reads from one GET.
type rangeReader struct {
	links *Links
	payer *sender

	rest   section // what body has left
	body   io.Reader
	cancel context.CancelFunc
}

// read fills b from the start of s.
func (r *rangeReader) read(ctx context.Context, s section, b []byte) (err error) {
	// The GET may have timed out while a slow client was reading, which is not the bucket's failure.
	if r.body != nil && r.rest == s && r.fill(b) == nil {
		return nil
	}
	for attempt := range downloadAttempts {
		if attempt > 0 {
			r.links.counts.failedDownloads.Add(1)
		}
		err = r.open(ctx, s)
		if err == nil {
			err = r.fill(b)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
	return r.links.downloader.fail(s.object.Key(), err)
}

func (r *rangeReader) open(ctx context.Context, s section) error {
	r.close()
	r.links.counts.downloads.Add(1)
	r.payer.gets.Add(1)
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	body, _, err := r.links.opts.Bucket.Get(ctx, s.object.Key(), objstore.Range{Offset: int64(s.start), Length: int64(s.end - s.start)}, "")
	if err != nil {
		cancel()
		return err
	}
	guarded := &guardedBody{body: body}
	context.AfterFunc(ctx, guarded.close)
	r.rest = s
	r.body = guarded
	r.cancel = func() { guarded.close(); cancel() }
	return nil
}

func (r *rangeReader) fill(b []byte) error {
	n, err := io.ReadFull(r.body, b)
	r.rest.start += n
	if err != nil || r.rest.start == r.rest.end {
		r.close()
	}
	return err
}

func (r *rangeReader) close() {
	if r.body != nil {
		r.cancel()
		r.body = nil
	}
}

// guardedBody can be closed from another goroutine, so that a stalled client holds no connection to the bucket.
type guardedBody struct {
	mu   sync.Mutex
	body io.ReadCloser
}

func (g *guardedBody) Read(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.body == nil {
		return 0, context.DeadlineExceeded
	}
	return g.body.Read(b)
}

func (g *guardedBody) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.body != nil {
		_ = g.body.Close() // it was only read
		g.body = nil
	}
}
