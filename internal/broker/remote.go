package broker

import (
	"context"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// Remote calls other writers. Each method makes one attempt. Its error is localtier.ErrNotOwner if
// the writer does not have the shard, an *UnreachableError if there was no valid response, or wraps
// an *OwnerError.
type Remote interface {
	Append(ctx context.Context, owner string, c Caller, a *Append) (localtier.Result, error)
	// AppendMany returns a result for each append, or errors.ErrUnsupported if the owner can only take
	// them singly. The appends have the same Ack, Key, Request and ConfirmLater.
	AppendMany(ctx context.Context, owner string, c Caller, appends []Append) ([]AppendResult, error)
	// Flush returns the shards that the owner published.
	Flush(ctx context.Context, owner string, c Caller) ([]segment.Shard, error)
	// DeletePrefix deletes in the owner's own shards.
	DeletePrefix(ctx context.Context, owner string, c Caller, q PrefixDelete) (PrefixDeleted, error)
	// Read starts a read or a follow. The caller must close the result.
	Read(ctx context.Context, owner string, c Caller, read RemoteRead) (Upstream, error)
	// Unpublished lists the owner's streams with unpublished rows.
	Unpublished(ctx context.Context, owner string, c Caller, q StreamQuery) (Unpublished, error)
	// TopicsChanged asks the writer to poll the topics now. It is only a hint, so it has no result.
	TopicsChanged(ctx context.Context, owner string)
	// Responds reports whether the writer responds at all.
	Responds(ctx context.Context, owner string) bool
}
