package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/objstore"
)

const completeRounds = 2

const completeOverwrote = "If-None-Match is ignored on a complete: it replaced an existing object"

func completeChecks() []check {
	needs := []string{actPut, actGet, actAbort}
	return []check{
		{
			name: "complete", required: true, needs: needs, run: complete, lacks: noComplete,
			proves: "a multipart upload is published by a conditional complete, with its metadata",
			breaks: "an output larger than one PUT cannot be published",
		},
		{
			name: "complete-once", required: true, basic: true, needs: append(needs, actListUploads), run: completeOnce, lacks: noComplete,
			proves: "a complete with If-None-Match on an existing key is refused, and changes nothing",
			breaks: "a live object could be silently overwritten",
		},
		{
			name: "complete-race", required: true, needs: needs, run: completeRace, lacks: noComplete,
			proves: fmt.Sprintf("exactly one of %d PUTs and %d completes on the same key succeeds", racers/2, racers/2),
			breaks: "two processes could publish the same key, leaving refs to data that does not exist",
		},
		{
			name: "complete-replace", needs: needs, run: completeReplace,
			proves: "a complete with a stale If-Match is refused",
			breaks: "nothing: Strandline never replaces an object with a multipart upload",
		},
	}
}

func noComplete(c *objstore.Capabilities) { c.ConditionalComplete = false }

// conditional skips what the driver does not declare.
func (t *trial) conditional() error {
	if !t.d.Capabilities().ConditionalComplete {
		return skips("not supported by the driver: objects are written with one PUT")
	}
	return nil
}

func complete(ctx context.Context, t *trial) error {
	if err := t.conditional(); err != nil {
		return err
	}
	key, body := t.key("key"), []byte("by parts")
	meta := map[string]string{probeMeta: "kept"}
	id, parts, err := t.upload(ctx, key, body, meta)
	if err != nil {
		return err
	}
	if _, err := t.d.Complete(ctx, key, id, parts, objstore.PutOptions{IfNoneMatch: true, Meta: meta}); err != nil {
		if errors.Is(err, objstore.ErrExists) {
			return lacks("a conditional complete of an absent key is refused: %v", err)
		}
		return err
	}
	if err := t.holds(ctx, key, body, "a completed object does not match its parts"); err != nil {
		return err
	}
	info, err := t.d.Head(ctx, key)
	if err == nil && info.Meta[probeMeta] != "kept" {
		err = lies("a completed object does not have the upload's metadata: %v", info.Meta)
	}
	return err
}

func completeOnce(ctx context.Context, t *trial) error {
	if err := t.conditional(); err != nil {
		return err
	}
	key, first := t.key("key"), []byte("first")
	if _, err := t.make(ctx, key, first); err != nil {
		return err
	}
	id, parts, err := t.upload(ctx, key, []byte("second"), nil)
	if err != nil {
		return err
	}
	_, err = t.completeUpload(ctx, key, id, parts, once)
	if errors.Is(err, objstore.ErrAmbiguous) { // Ceph 16 overwrites, and responds without an ETag
		if got, _, readErr := t.read(ctx, key, objstore.Whole, ""); readErr == nil && string(got) == "second" {
			return lies("%s (%v)", completeOverwrote, err)
		}
	}
	if err := refusedAs(err, objstore.ErrExists, completeOverwrote); err != nil {
		return err
	}
	if err := t.holds(ctx, key, first, "the complete was refused, and changed the object"); err != nil {
		return err
	}
	alive, err := t.hasUpload(ctx, key, id)
	if err != nil {
		return err
	}
	t.detail = "the store removes the rejected upload"
	if alive {
		t.detail = "the refused upload stays until it is aborted"
	}
	return t.d.Abort(ctx, key, id)
}

// hasUpload says whether the store shows an upload under its exact key.
func (s *session) hasUpload(ctx context.Context, key, id string) (bool, error) {
	found, err := s.uploadsOf(ctx, key)
	for _, u := range found {
		if u.Key == key && u.ID == id {
			return true, err
		}
	}
	return false, err
}

func completeRace(ctx context.Context, t *trial) error {
	if err := t.conditional(); err != nil {
		return err
	}
	return raceOnKeys(t, completeRounds, func(key string) error { return t.completeRound(ctx, key) })
}

// completeRound: the even racers put, the odd ones complete an upload.
func (t *trial) completeRound(ctx context.Context, key string) error {
	ids, parts := make([]string, racers), make([][]objstore.Part, racers)
	for i := 1; i < racers; i += 2 {
		var err error
		if ids[i], parts[i], err = t.upload(ctx, key, named(i), nil); err != nil {
			return err
		}
	}
	errs := AtOnce(racers, func(i int) error {
		if i%2 == 0 {
			_, err := t.racePut(ctx, key, named(i), once)
			return err
		}
		_, err := t.d.Complete(ctx, key, ids[i], parts[i], once)
		return err
	})
	if err := t.theirs(ctx, key, errs, named); err != nil {
		return err
	}
	for i := 1; i < racers; i += 2 {
		if errs[i] == nil {
			continue
		}
		if err := t.d.Abort(ctx, key, ids[i]); err != nil {
			return err
		}
	}
	return nil
}

func completeReplace(ctx context.Context, t *trial) error {
	if err := t.conditional(); err != nil {
		return err
	}
	key := t.key("key")
	if _, err := t.make(ctx, key, []byte("first")); err != nil {
		return err
	}
	id, parts, err := t.upload(ctx, key, []byte("second"), nil)
	if err != nil {
		return err
	}
	_, err = t.completeUpload(ctx, key, id, parts, objstore.PutOptions{IfMatch: neverETag})
	if err == nil {
		return lacks("If-Match is ignored on a complete")
	}
	return errors.Join(refusedAs(err, objstore.ErrPrecondition, ""), t.d.Abort(ctx, key, id))
}
