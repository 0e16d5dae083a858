package azurestore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// maxBatch is Azure's limit on the requests in one batch.
const maxBatch = 256

// deletesInFlight makes a full set of single deletes take eight round trips.
const deletesInFlight = 32

// withSnapshots also deletes a blob's snapshots, which hold the same rows and would block the delete.
func withSnapshots() blob.DeleteOptions {
	return blob.DeleteOptions{DeleteSnapshots: new(blob.DeleteSnapshotsOptionTypeInclude)}
}

// Delete removes objects and their snapshots.
func (d *Driver) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if len(keys) > maxBatch {
		return nil, s3wire.Invalid(objstore.OpDelete, keys[0], fmt.Errorf("%d keys in one call: at most %d", len(keys), maxBatch))
	}
	if err := d.space.CheckDelete(keys); err != nil || len(keys) == 0 {
		return nil, err
	}
	// Azurite fails a batch under a SAS token, so that combination cannot be tested.
	usesSAS := strings.Contains(d.container.URL(), "?")
	if len(keys) == 1 || usesSAS {
		return d.deleteEach(ctx, keys), nil
	}
	return d.deleteBatch(ctx, keys)
}

func (d *Driver) deleteEach(ctx context.Context, keys []string) []objstore.DeleteResult {
	results := make([]objstore.DeleteResult, len(keys))
	var workers sync.WaitGroup
	for first := range min(deletesInFlight, len(keys)) {
		workers.Go(func() {
			for i := first; i < len(keys); i += deletesInFlight {
				results[i] = objstore.DeleteResult{Key: keys[i], Err: d.deleteBlob(ctx, keys[i], "")}
			}
		})
	}
	workers.Wait()
	return results
}

func (d *Driver) deleteBlob(ctx context.Context, key, ifMatch string) error {
	options := withSnapshots()
	options.AccessConditions = conditions(objstore.PutOptions{IfMatch: ifMatch})
	ctx, r := newRequest(ctx, objstore.OpDelete, key)
	_, err := d.blob(key).Delete(ctx, &options)
	if err := r.acknowledged(err); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	return nil
}

func (d *Driver) deleteBatch(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	ctx, r := newRequest(ctx, objstore.OpDelete, keys[0])
	r.KeepBody = true // the SDK does not close it
	responses, err := d.submitBatch(ctx, keys)
	if err := r.outcome(err); err != nil {
		return nil, err
	}
	results := make([]objstore.DeleteResult, len(keys))
	for _, response := range responses { // the SDK has checked that there are as many as keys
		i := response.ContentID
		if i == nil || results[*i].Key != "" {
			return nil, s3wire.Unproven(r.Exchange, keys[0], "one result for each key")
		}
		results[*i] = objstore.DeleteResult{Key: keys[*i], Err: r.batchOutcome(keys[*i], response.Error)}
	}
	return results, nil
}

// submitBatch must put no variable text into a delete's headers, because azblob 1.8.0 does not
// check them for line breaks. The SDK escapes the keys.
func (d *Driver) submitBatch(ctx context.Context, keys []string) (_ []*container.BatchResponseItem, err error) {
	defer func() {
		if recover() != nil { // the SDK uses the response's Content-ID as an unchecked index
			err = errors.New("malformed batch response")
		}
	}()
	batch, err := d.container.NewBatchBuilder()
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if err := batch.Delete(d.space.Full(key), &container.BatchDeleteOptions{DeleteOptions: withSnapshots()}); err != nil {
			return nil, err
		}
	}
	got, err := d.container.SubmitBatch(ctx, batch, nil)
	return got.Responses, err
}

func (r request) batchOutcome(key string, sdkErr error) error {
	if sdkErr == nil || bloberror.HasCode(sdkErr, bloberror.BlobNotFound) {
		return nil
	}
	e := &objstore.Error{Op: string(r.op), Key: key, Kind: objstore.ErrAmbiguous}
	var refused *azcore.ResponseError
	if !errors.As(sdkErr, &refused) {
		return e
	}
	if refused.StatusCode == http.StatusForbidden || refused.StatusCode == http.StatusUnauthorized {
		e.Kind = objstore.ErrDenied
	}
	answer := &s3wire.Answer{Status: refused.StatusCode, Code: refused.ErrorCode}
	e.Err = answer
	r.applyCode(e, answer)
	return e
}
