//go:build unix

package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// objects maps the bucket's keys below a prefix to their ETags.
func (r *run) objects(prefix string) map[string]string {
	out := map[string]string{}
	for info, err := range r.site.store.List(r.ctx, prefix, "") {
		r.must(err)
		out[info.Key] = info.ETag
	}
	return out
}

// scheduleLateSlots brings the daily check of a chain forward if a frozen writer has uploaded a
// slot whose position a later owner had already filled and trimmed. Only that check deletes it. A
// chain with any other slot below its trimmed position is left as it is, to be reported as a leak.
func (r *run) scheduleLateSlots() (scheduled bool) {
	bucket := absorb.Bucket{Set: objstore.Set{r.site.store}, Class: segment.ClassStandard}
	for _, row := range retry(r, "read the chains", r.catalog.Chains) {
		terms, err := r.catalog.Terms(r.ctx, row.Chain)
		r.must(err)
		late, leaked := false, false
		for key := range r.objects(segment.SlotPrefix(row.Chain)) {
			k, err := segment.ParseKey(key)
			if err != nil || k.Kind != segment.KeySlot || k.ID >= row.Trimmed {
				continue
			}
			slot, err := absorb.Read(r.ctx, bucket, row.Chain, k.ID)
			superseded := err == nil && slices.ContainsFunc(terms, func(t catalog.TermRow) bool {
				return t.Term > slot.Footer.Slot.Term && t.First != 0 && t.First <= k.ID
			})
			// A new owner publishes mirrored rows under the old term, at positions before its own.
			superseded = superseded || err == nil && r.watch.storedAfterFence(row.Chain, slot.Footer.Slot.Term, slot.Info.Modified)
			late, leaked = late || superseded, leaked || !superseded
		}
		if late && !leaked {
			r.changeCatalog(func(cat catalog.Catalog) error {
				return cat.Arm(r.ctx, catalog.DutySweep, catalog.ChainID(row.Chain), "", 0)
			})
			scheduled = true
		}
	}
	return scheduled
}

// scheduleInterruptedChecks brings the daily sweep forward if a fault has interrupted the bucket check
// of a starting process. Only that sweep aborts the check's upload. If any other upload remains, it
// schedules nothing, so that the upload is reported as a leak.
func (r *run) scheduleInterruptedChecks() (scheduled bool) {
	uploads, err := r.site.store.ListUploads(r.ctx, "")
	r.must(err)
	if len(uploads) == 0 || slices.ContainsFunc(uploads, func(u objstore.Upload) bool { return !strings.HasPrefix(u.Key, segment.DoctorPrefix) }) {
		return false
	}
	r.changeCatalog(func(cat catalog.Catalog) error { return cat.Arm(r.ctx, catalog.DutySweep, "buckets", "", 0) })
	return true
}

// scheduleUnregisteredProofs brings the daily sweep forward if a writer was interrupted between storing
// and registering the proof of a clean stop. Only that sweep finds such a proof. If any other mirror key
// is unregistered, it schedules nothing, so that the key is reported as a leak.
func (r *run) scheduleUnregisteredProofs() (scheduled bool) {
	stored := r.objects(mirror.KeyPrefix)
	if len(stored) == 0 {
		return false
	}
	status := r.mirrorStatus()
	for object := range stored {
		id, _ := mirror.KeyOfObject(object)
		if _, registered := status.Key(id); registered {
			continue
		}
		if !mirror.IsProof(id) {
			return false
		}
		scheduled = true
	}
	if scheduled {
		r.changeCatalog(func(cat catalog.Catalog) error { return cat.Arm(r.ctx, catalog.DutySweep, "buckets", "", 0) })
	}
	return scheduled
}

// judgeBucket checks, without fsck's code, that an idle bucket holds what refs name, the
// deployment's records, and nothing else (I5).
func (r *run) judgeBucket() {
	named, stored := retry(r, "read the refs", r.namedKeys), r.objects("")
	for _, chain := range retry(r, "read the chains", r.catalog.Chains) {
		if chain.Rebuilt() { // its closing fence must stay
			named[segment.SlotKey(chain.Chain, chain.AbsorbedEnd-1)] = false
		}
	}
	for key := range stored {
		k, err := segment.ParseKey(key)
		if _, ok := named[key]; !ok && (err != nil || k.Kind == segment.KeySlot || k.Kind == segment.KeyStream || k.Kind == segment.KeyPack) {
			r.complain("leak: no ref names %s", key)
		}
	}
	for key := range named {
		if _, ok := stored[key]; !ok {
			r.complain("loss: a ref names %s, which is gone (I2)", key)
		}
	}
	for key := range r.watch.settled {
		if _, ok := stored[key]; !ok {
			r.add("objects reaped", 1)
		}
	}
	uploads, err := r.site.store.ListUploads(r.ctx, "")
	r.must(err)
	for _, u := range uploads {
		r.complain("leak: an unfinished upload of %s", u.Key)
	}
}

// namedKeys maps each key that a ref names to whether it is a compacted object.
func (r *run) namedKeys(ctx context.Context) (map[string]bool, error) {
	named := map[string]bool{}
	var after *catalog.Ref
	for {
		page, err := r.catalog.RefsByKey(ctx, after, 1000)
		if err != nil {
			return nil, err
		}
		for i := range page {
			named[page[i].Key] = page[i].Kind.Settled()
		}
		if len(page) < 1000 {
			return named, nil
		}
		after = &page[len(page)-1].Ref
	}
}
