package relay

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
)

// LinkOptions configure Links. Only Memory is required.
type LinkOptions struct {
	Zone string
	// Memory is the pool of appends in flight. Relayed messages use at most a quarter of it.
	Memory *memlimit.Pool
	Logger *slog.Logger
	// Window is how long messages between zones are collected for one upload to Bucket. With 0 they go directly.
	Window time.Duration
	Bucket Bucket
}

// Bucket is part of objstore.Driver. Each call is one request, so that the relay knows its bill,
// and its failures do not slow down the writer's other requests.
type Bucket interface {
	Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error)
	Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error)
}

// Peer is the writer at the other end of a hop.
type Peer struct {
	Address, Zone string
	// Pointers means that it downloads messages from the bucket.
	Pointers bool
}

// Links is what the relayed connections of one writer share.
type Links struct {
	opts   LinkOptions
	memory linkMemory
	counts linkCounts

	uploader   uploader
	downloader downloader
	crossing   crossingTable
}

// NewLinks returns the links of one writer.
func NewLinks(o LinkOptions) *Links {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	ls := &Links{opts: o, memory: linkMemory{pool: o.Memory}, crossing: crossingTable{rows: map[crossingKey]crossingRow{}}}
	ls.uploader = uploader{links: ls, declined: map[string]time.Time{}}
	ls.downloader = downloader{links: ls, active: map[section]*download{}}
	return ls
}

// AcceptsPointers is what the other writer of a new hop takes as Peer.Pointers. After a failure the
// hop's first receipt declines them for a limited time, because a connection may last for months.
func (ls *Links) AcceptsPointers() bool { return ls.opts.Window > 0 }

func (ls *Links) usesBucket(p Peer) bool {
	return ls.AcceptsPointers() && ls.routeTo(p) == RouteCrossZone
}

// routeTo returns the route of the bytes on a hop.
func (ls *Links) routeTo(p Peer) Route {
	if p.Zone == "" || ls.opts.Zone == "" || p.Zone == ls.opts.Zone {
		return RouteSameZone
	}
	return RouteCrossZone
}
