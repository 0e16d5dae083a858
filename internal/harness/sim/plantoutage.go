package sim

import (
	"bytes"
	"context"
	"io"
	"iter"
	"strings"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// outagePlants each remove one guard of appends during a database outage. Two more guards have theirs elsewhere:
// "head not written before the first delete", and "a trim that the witness does not record".
func outagePlants() []Plant {
	plant := func(name string, rule Rule, actions func(*script), bug func(*Config)) Plant {
		return Plant{Name: "outage: " + name, Rules: []Rule{rule}, tune: mirrorScript(actions), plant: bug}
	}
	noHeadCheck := inRequestsOf("w1", func(d objstore.Driver) objstore.Driver { return &missesIn{Driver: d, function: ".checkNotCondemned"} })
	probeFinds := func(slots int) func(*Config) {
		return inRequestsOf("r", func(d objstore.Driver) objstore.Driver {
			return &missesIn{Driver: d, function: ".FindEnd", after: slots}
		})
	}
	cachedIn := func(role, function string) func(*Config) {
		return inRequestsOf(role, func(d objstore.Driver) objstore.Driver { return &cachesIn{Driver: d, function: function} })
	}
	embeddedIn := func(role, function string) func(*Config) {
		return inCatalogOf(role, func(c catalog.Catalog) catalog.Catalog { return assumesEmbedded{c, function} })
	}
	assumesClean := inCatalog(func(c catalog.Catalog) catalog.Catalog { return allTermsClean{c} })
	return []Plant{
		plant("the head is not checked", "I8", ownerAtDeletedFence(0), noHeadCheck),
		plant("uploads continue after a failed check", "I8", ownerAtDeletedFence(2), noHeadCheck),
		plant("a head moves back", ruleSlotTrim, lateHead, inRequestsOf("a2", func(d objstore.Driver) objstore.Driver { return replacesAnyHead{d} })),
		plant("a shorter copy passes for the owner's slot", "I8", ownerMeetsShorterCopy, inRequestsOf("w1", func(d objstore.Driver) objstore.Driver { return existsIsMine{d} })),
		plant("the fence is not uploaded", "I2", takeoverOfStoredSlots, inRequestsOf("w2", func(d objstore.Driver) objstore.Driver { return uploadsNoFence{d} })),
		plant("the owner does not yield", ruleProgress, ownerRacesFence, cachedIn("w1", "(*successorWatch).observe")),
		plant("a lost race does not advance the witness", ruleProgress, ownerRacesFence, embeddedIn("w2", ".pauseOldOwner")),
		plant("a resumed term publishes no slot", ruleRead, cloneBesideStoringOwner, embeddedIn("w2", "(*storeLevel).check")),
		plant("a read does not probe", "I7", readsAroundOutage, embeddedIn("r", ".ConfirmEnd")),
		plant("a probe stops at the first slot", "I7", readDuringCatchUp, probeFinds(1)),
		plant("the row is not read after the probe", "I7", slotDeletedBeforeProbe, inCatalogOf("r", func(c catalog.Catalog) catalog.Catalog { return &keepsChainRow{Catalog: c} })),
		plant("a probe is cached", "I7", readsAroundOutage, cachedIn("r", ".FindEnd")),
		plant("the owner serves only absorbed rows", ruleRead, ownerReadsStoredRows, inWriter(func(w *localtier.Writer) broker.Writer { return servesAbsorbed{w} })),
		plant("a delete does not wait for the absorb", ruleDelete, deleteDuringCatchUp, inWriter(func(w *localtier.Writer) broker.Writer { return pausesAtOnce{w} })),
		plant("a stop with stored slots counts as clean", "I7", readAfterUncleanStop, assumesClean),
		plant("a delete's commit ignores the term", ruleDelete, deleteOfReplacedOwner, inCatalog(func(c catalog.Catalog) catalog.Catalog { return deletesInAnyTerm{c} })),
		plant("a delete relies on marks and the mirror", ruleDelete, deleteAfterUncleanStop, assumesClean),
		plant("stored slots count as a rollback", ruleRollback, scanWithStoredSlots, embeddedIn("r", ".CheckChain")),
		plant("a receipt records a stored slot", ruleRollback, promotionWithStoredSlots, inCatalogOf("w1", func(c catalog.Catalog) catalog.Catalog { return absorbsBlindly{c} })),
		{Name: "outage: appends wait for the catalog", Rules: []Rule{ruleProgress}, tune: func(cfg *Config) { *cfg = Outage(12 * cfg.Seed) }, plant: embeddedIn("w", "(*storeLevel).check")},
	}
}

// inRequestsOf wraps the bucket of the processes whose names have a prefix.
func inRequestsOf(prefix string, wrap func(objstore.Driver) objstore.Driver) func(*Config) {
	return func(cfg *Config) {
		cfg.Hooks.Requests = func(name string, d objstore.Driver) objstore.Driver {
			if !strings.HasPrefix(name, prefix) {
				return d
			}
			return wrap(d)
		}
	}
}

func inWriter(wrap func(*localtier.Writer) broker.Writer) func(*Config) {
	return func(cfg *Config) {
		cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return wrap(w.(*localtier.Writer)) }
	}
}

// missesIn reports every object as missing to one function, after its first few requests.
type missesIn struct {
	objstore.Driver
	function string
	after    int
}

func (d *missesIn) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if !calledFrom(d.function) {
		return d.Driver.Get(ctx, key, r, ifMatch)
	}
	if d.after--; d.after >= 0 {
		return d.Driver.Get(ctx, key, r, ifMatch)
	}
	return findsNothing{d.Driver, key}.Get(ctx, key, r, ifMatch)
}

// cachesIn repeats the first response for each key to one function.
type cachesIn struct {
	objstore.Driver
	function  string
	responses sync.Map // of cachedGet, by key
}

type cachedGet struct {
	body []byte
	info objstore.Info
	err  error
}

func (d *cachesIn) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	body, info, err := d.Driver.Get(ctx, key, r, ifMatch)
	if !calledFrom(d.function) {
		return body, info, err
	}
	now := cachedGet{info: info, err: err}
	if err == nil {
		now.body, now.err = io.ReadAll(body)
	}
	stored, _ := d.responses.LoadOrStore(key, now)
	first := stored.(cachedGet)
	return io.NopCloser(bytes.NewReader(first.body)), first.info, first.err
}

type replacesAnyHead struct{ objstore.Driver }

func (d replacesAnyHead) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if key == segment.HeadKey(scriptChain) {
		opts.IfMatch, opts.IfNoneMatch = "", false
	}
	return d.Driver.Put(ctx, key, body, size, opts)
}

type uploadsNoFence struct{ objstore.Driver }

func (d uploadsNoFence) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	if calledFrom(".placeFence") {
		return objstore.Info{Key: key, Size: size, ETag: "never written"}, nil
	}
	return d.Driver.Put(ctx, key, body, size, opts)
}

// assumesEmbedded tells one function that the catalog has no outages.
type assumesEmbedded struct {
	catalog.Catalog
	function string
}

func (c assumesEmbedded) Server() catalog.Server {
	if calledFrom(c.function) {
		return catalog.NoServer{}
	}
	return c.Catalog.Server()
}

// keepsChainRow gives a probe the row from before it.
type keepsChainRow struct {
	catalog.Catalog
	row catalog.ChainRow
}

func (c *keepsChainRow) Chain(ctx context.Context, chain segment.Chain) (_ catalog.ChainRow, err error) {
	if !calledFrom(".probeTail") {
		c.row, err = c.Catalog.Chain(ctx, chain)
	}
	return c.row, err
}

// servesAbsorbed ends the writer's log where the catalog does.
type servesAbsorbed struct{ *localtier.Writer }

func (w servesAbsorbed) Read(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[segment.Row, error] {
	return w.absorbedOf(w.Writer.Read(ctx, stream, from, to))
}

func (w servesAbsorbed) ReadBorrowed(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[segment.Row, error] {
	return w.Read(ctx, stream, from, to)
}

func (w servesAbsorbed) absorbedOf(rows iter.Seq2[segment.Row, error]) iter.Seq2[segment.Row, error] {
	next := w.Status()[0].Row.NextSeq
	return func(yield func(segment.Row, error) bool) {
		rows(func(row segment.Row, err error) bool { return row.Seq < next && yield(row, err) })
	}
}

type pausesAtOnce struct{ *localtier.Writer }

func (pausesAtOnce) PauseStreams(context.Context, string, bool) ([]segment.Shard, func(), error) {
	return []segment.Shard{scriptChain.Shard}, func() {}, nil
}

// deletesInAnyTerm drops the owners that a delete's context expects.
type deletesInAnyTerm struct{ catalog.Catalog }

func (c deletesInAnyTerm) DeleteStream(_ context.Context, name string) (catalog.Stream, error) {
	return c.Catalog.DeleteStream(context.Background(), name)
}
