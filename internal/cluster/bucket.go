//go:build unix

package cluster

import (
	"context"

	"github.com/strandline/strandline/catalog"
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
