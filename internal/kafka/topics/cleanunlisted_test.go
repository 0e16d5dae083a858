package topics

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// omitSettled hides packs and stream objects from the listings of the processes that start later.
func (x *cleanSite) omitSettled() {
	driver := faultstore.Omitting(x.Bucket, func(_, key string) bool {
		return strings.HasPrefix(key, segment.PackPrefix) || strings.HasPrefix(key, segment.ObjPrefix)
	})
	x.Classes = objstore.Classes{string(segment.ClassStandard): {sitetest.Must(objstore.New(driver, objstore.Config{}))(x.T)}}
}

// uploadWithoutCommit copies an object as a job does that dies before its commit.
func (x *cleanSite) uploadWithoutCommit(source string) {
	ctx, key := x.T.Context(), source+"~00000099"
	job := catalog.Holder{Duty: catalog.DutyPackMerge, ID: "job", Owner: "dead"}
	x.Must(x.Cat.LeaseDuty(ctx, job, time.Minute))
	sitetest.Must(x.Cat.Announce(ctx, catalog.Announce{Key: key, Class: segment.ClassStandard, Holder: job, Nonce: "n", Deadline: time.Minute}))(x.T)
	sitetest.Must(x.Reads.PutOnce(ctx, key, x.Bucket.Dump()[source], nil))(x.T)
}

// unlistedCopy is a way in which an old copy remains while only some duties run.
type unlistedCopy struct {
	shared, uncommitted, streamObject bool
	duties                            []string
}

func eachUnlistedCopy(t *testing.T, configs string, test func(*cleanSite, unlistedCopy)) {
	for name, c := range map[string]unlistedCopy{
		"a replaced pack":          {},
		"a replaced stream object": {streamObject: true},
		"a pack with other rows":   {shared: true, duties: []string{"reap-check"}},
		"an upload without commit": {uncommitted: true, duties: []string{"reap-check", "gc"}},
	} {
		t.Run(name, func(t *testing.T) {
			inCleanSite(t, configs, func(_ *testing.T, x *cleanSite) {
				if c.shared {
					x.w.Write("native", localtier.AckLocal, 10, 1000)
				}
				if c.streamObject {
					x.cfg.Settle.StreamObjectMin = 1
				}
				c.duties = slices.Concat(c.duties, []string{"settle", "clean", "trim-check"})
				test(x, c)
			})
		})
	}
}

// hide settles the partition, and omits its objects from listings.
func (c unlistedCopy) hide(x *cleanSite) {
	x.audit("settle")
	if c.uncommitted {
		x.uploadWithoutCommit(x.firstObject())
	}
	x.omitSettled()
}

func TestTombstoneOutlivesAnUnlistedCopy(t *testing.T) {
	eachUnlistedCopy(t, "max.compaction.lag.ms=1 delete.retention.ms=600000", func(x *cleanSite, c unlistedCopy) {
		x.w.publishPairs("a=secret")
		c.hide(x)
		x.w.publishPairs("a", "b=1")
		x.idle(8, time.Hour, c.duties...)
		x.wantPairs("a b=1")
		x.idle(8, time.Hour)
		x.wantPairs("b=1")
		if keys := x.holding("secret"); len(keys) > 0 {
			x.T.Errorf("the old value is in %v", keys)
		}
	})
}

func TestAbortOutlivesAnUnlistedCopy(t *testing.T) {
	eachUnlistedCopy(t, "cleanup.policy=delete", func(x *cleanSite, c unlistedCopy) {
		x.w.publishPairs("a=1")
		tx := x.begin("aborted", "a=secret").abort()
		c.hide(x)
		x.idle(8, time.Hour, c.duties...)
		tx.want(txn.Aborted)
		x.idle(8, time.Hour)
		tx.wantForgotten()
	})
}
