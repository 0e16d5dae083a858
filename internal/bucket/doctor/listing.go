package doctor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/strandline/strandline/objstore"
)

func listingChecks() []check {
	needs := []string{actPut, actList}
	return []check{
		{
			name: "list-after-write", required: true, needs: append(needs, actDelete), run: listAfterWrite,
			proves: "a listing shows what was just written, and not what was just deleted",
			breaks: "the orphan sweep misses objects, and a takeover misses slots",
		},
		{
			name: "list-order", needs: needs, run: listOrder, lacks: func(c *objstore.Capabilities) { c.OrderedList = false },
			proves: "listings come in bytewise order",
			breaks: "fsck and the sweep must sort the bucket's keys in memory",
		},
		{
			name: "list-start-after", needs: needs, run: listStartAfter, lacks: func(c *objstore.Capabilities) { c.StartAfter = false },
			proves: "a listing begins after a given key",
			breaks: "a resumed listing restarts from the beginning",
		},
		{
			name: "list-pages", required: true, needs: needs, run: listPages,
			proves: "pagination neither skips nor repeats keys",
			breaks: "fsck and the sweep see only part of the bucket",
		},
		{
			name: "list-prefix", required: true, needs: needs, run: listPrefix,
			proves: "the prefix p/1/ does not match p/10/",
			breaks: "deleting one stream could delete another's objects",
		},
		{
			name: "uploads-by-key", required: true, needs: []string{actPut, actListUploads, actAbort}, run: uploadsByKey,
			proves: "an unfinished upload is listed under its exact key, until it is aborted",
			breaks: "abandoned uploads cannot be found and are billed indefinitely",
		},
		{
			name: "uploads-by-prefix", needs: []string{actPut, actListUploads, actAbort}, run: uploadsByPrefix,
			lacks:  func(c *objstore.Capabilities) { c.ListUploads = false },
			proves: "unfinished uploads are listed by prefix",
			breaks: "untracked uploads are not found: add a lifecycle rule that aborts them",
		},
	}
}

// shelfNames are told apart by what stores get wrong: case, the slash between its
// neighbours in ASCII, and one name that begins another.
// It is never changed.
var shelfNames = [...]string{"p/10/x", "b", "a~", "p/1/x", "a0", "a/x", "B", "p/1-x", "a-", "a.x"}

// books writes the shelf, once, in an order that is none.
func (t *trial) books(ctx context.Context) (prefix string, sorted []string, err error) {
	prefix = t.session.dir + "shelf/"
	if t.shelf == nil {
		var keys []string
		for _, name := range shelfNames {
			if _, err := t.make(ctx, prefix+name, []byte(name)); err != nil {
				return prefix, nil, err
			}
			keys = append(keys, prefix+name)
		}
		slices.Sort(keys)
		t.shelf = keys
	}
	return prefix, t.shelf, nil
}

func listAfterWrite(ctx context.Context, t *trial) error {
	key := t.key("key")
	put, err := t.make(ctx, key, tenBytes)
	if err != nil {
		return err
	}
	list, err := t.listed(ctx, t.dir, "", maxList)
	if err != nil {
		return err
	}
	if len(list) != 1 || list[0].Key != key {
		return lies("after a write of one key the listing shows %d", len(list))
	}
	if o := list[0]; o.Size != put.Size || o.ETag != put.ETag {
		return lies("the listing reports %d bytes and ETag %q, the PUT wrote %d and returned %q", o.Size, o.ETag, put.Size, put.ETag)
	}
	if err := t.remove(ctx, key); err != nil {
		return err
	}
	list, err = t.listed(ctx, t.dir, "", maxList)
	if err == nil && len(list) > 0 {
		err = lies("the listing shows a key that was deleted")
	}
	return err
}

func listOrder(ctx context.Context, t *trial) error {
	if !t.d.Capabilities().OrderedList {
		return skips("the driver declares no order")
	}
	prefix, want, err := t.books(ctx)
	if err != nil {
		return err
	}
	list, err := t.listed(ctx, prefix, "", maxList)
	if err != nil {
		return err
	}
	got := keysOf(list)
	switch {
	case slices.Equal(got, want):
		return nil
	case !slices.IsSorted(got):
		return lacks("the listing is not in order: %s; add ordered-list=false to the store's URL", names(got, prefix))
	default:
		return lies("the listing shows %s", names(got, prefix))
	}
}

func names(keys []string, prefix string) string {
	out := make([]string, len(keys))
	for i, k := range keys {
		out[i] = strings.TrimPrefix(k, prefix)
	}
	return strings.Join(out, " ")
}

func listStartAfter(ctx context.Context, t *trial) error {
	if !t.d.Capabilities().StartAfter {
		return skips("not supported by the driver")
	}
	prefix, want, err := t.books(ctx)
	if err != nil {
		return err
	}
	list, err := t.listed(ctx, prefix, want[3], maxList)
	if err != nil {
		return err
	}
	got := slices.Sorted(slices.Values(keysOf(list)))
	if slices.Equal(got, want[4:]) {
		return nil
	}
	finding := lacks // Store.List filters out extra keys
	if slices.ContainsFunc(want[4:], func(key string) bool { return !slices.Contains(got, key) }) {
		finding = lies
	}
	return finding("a listing after %s shows %s; add ordered-list=false to the store's URL", strings.TrimPrefix(want[3], prefix), names(got, prefix))
}

func listPages(ctx context.Context, t *trial) error {
	prefix, want, err := t.books(ctx)
	if err != nil {
		return err
	}
	list, err := t.listed(ctx, prefix, "", 2)
	if err != nil {
		return err
	}
	got := slices.Sorted(slices.Values(keysOf(list)))
	if !slices.Equal(got, want) {
		return lies("%d keys in pages of two come as: %s", len(want), names(got, prefix))
	}
	return nil
}

func listPrefix(ctx context.Context, t *trial) error {
	prefix, _, err := t.books(ctx)
	if err != nil {
		return err
	}
	list, err := t.listed(ctx, prefix+"p/1/", "", maxList)
	if err != nil {
		return err
	}
	if got := keysOf(list); len(got) != 1 || got[0] != prefix+"p/1/x" {
		return lies("the prefix p/1/ shows %q", names(got, prefix))
	}
	if t.d.Capabilities().DirectoryPrefix {
		t.detail = "prefixes end in a slash here"
		return nil
	}
	list, err = t.listed(ctx, prefix+"p/1", "", maxList)
	if err == nil && len(list) != 3 {
		err = lies("the prefix p/1 shows %q, not all that begins with it", names(keysOf(list), prefix))
	}
	return err
}

func uploadsByKey(ctx context.Context, t *trial) error {
	key := t.key("key")
	id, err := t.d.CreateUpload(ctx, key, nil)
	if err != nil {
		return err
	}
	found, err := t.hasUpload(ctx, key, id)
	if err != nil {
		return err
	}
	if !found {
		return lies("an upload that was just begun is not listed under its key")
	}
	if err := t.d.Abort(ctx, key, id); err != nil {
		return err
	}
	found, err = t.hasUpload(ctx, key, id)
	if err == nil && found {
		err = lies("an aborted upload is still listed")
	}
	return err
}

func uploadsByPrefix(ctx context.Context, t *trial) error {
	if !t.d.Capabilities().ListUploads {
		return skips("the driver does not rely on it: this store shows uploads by exact key only, or forgets them at a restart")
	}
	key := t.key("key")
	id, err := t.d.CreateUpload(ctx, key, nil)
	if err != nil {
		return err
	}
	list, err := t.d.ListUploads(ctx, t.dir)
	found := slices.ContainsFunc(list, func(u objstore.Upload) bool { return u.Key == key && u.ID == id })
	if err == nil && !found {
		err = lacks("an upload that was just begun is not listed under a prefix of its key")
	}
	return errors.Join(err, t.d.Abort(ctx, key, id))
}
