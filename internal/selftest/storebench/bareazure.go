package storebench

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/strandline/strandline/objstore/azurestore"
)

// bareAzure calls the SDK. Unless plain is set, its writes are create-once and carry an MD5, as ours do.
type bareAzure struct {
	*azurestore.Bare
	plain bool
}

// azure has no Copy, because the driver declares no range copies.
func azure(_ context.Context, url string, defaults bool) (Contender, error) {
	b, err := azurestore.OpenBare(url)
	if err != nil {
		return Contender{}, err
	}
	a := bareAzure{b, defaults}
	return Contender{
		Name: bareName(defaults), Requests: b.Requests, Close: func() error { b.Close(); return nil },
		Put: a.put, Read: a.read, Footer: a.footer, Publish: a.publish, Delete: a.remove,
	}, nil
}

// withoutSAS drops the URL from a network error, because its query may be a SAS token.
func withoutSAS(err error) error {
	var failed *url.Error
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}

func (a bareAzure) blob(key string) *blockblob.Client {
	return a.Client.NewBlockBlobClient(a.Prefix + key)
}

func (a bareAzure) once() *blob.AccessConditions {
	if a.plain {
		return nil
	}
	return &blob.AccessConditions{ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfNoneMatch: new(azcore.ETagAny)}}
}

func (a bareAzure) sum(body []byte) blob.TransferValidationType {
	if a.plain {
		return nil
	}
	sum := md5.Sum(body)
	return blob.TransferValidationTypeMD5(sum[:])
}

func (a bareAzure) put(ctx context.Context, key string, body []byte) error {
	options := &blockblob.UploadOptions{AccessConditions: a.once(), TransactionalValidation: a.sum(body)}
	_, err := a.blob(key).Upload(ctx, streaming.NopCloser(bytes.NewReader(body)), options)
	return withoutSAS(err)
}

func (a bareAzure) read(ctx context.Context, key string, off int64, into []byte) error {
	got, err := a.blob(key).DownloadStream(ctx, &blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: off, Count: int64(len(into))}})
	if err != nil {
		return withoutSAS(err)
	}
	return readExactly(got.Body, into)
}

func (a bareAzure) footer(ctx context.Context, key string, n int64) ([]byte, error) {
	got, err := a.blob(key).GetProperties(ctx, nil)
	if err != nil {
		return nil, withoutSAS(err)
	}
	if got.ContentLength == nil {
		return nil, fmt.Errorf("the store reported no size for %s", key)
	}
	buf := make([]byte, n)
	return buf, a.read(ctx, key, *got.ContentLength-n, buf)
}

func (a bareAzure) publish(ctx context.Context, key string, chunk []byte, chunks int) error {
	name := func(n int) string { return base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%06d", n)) }
	count, err := sendParts(ctx, chunk, chunks, func(ctx context.Context, n int, part []byte) error {
		options := &blockblob.StageBlockOptions{TransactionalValidation: a.sum(part)}
		_, err := a.blob(key).StageBlock(ctx, name(n), streaming.NopCloser(bytes.NewReader(part)), options)
		return withoutSAS(err)
	})
	if err != nil {
		return err
	}
	names := make([]string, count)
	for i := range names {
		names[i] = name(i + 1)
	}
	_, err = a.blob(key).CommitBlockList(ctx, names, &blockblob.CommitBlockListOptions{AccessConditions: a.once()})
	return withoutSAS(err)
}

func (a bareAzure) remove(ctx context.Context, keys []string) error {
	const maxBatch = 256
	for batch := range slices.Chunk(keys, maxBatch) {
		if err := a.removeBatch(ctx, batch); err != nil {
			return withoutSAS(err)
		}
	}
	return nil
}

func (a bareAzure) removeBatch(ctx context.Context, keys []string) error {
	batch, err := a.Client.NewBatchBuilder()
	if err != nil {
		return err
	}
	for _, key := range keys {
		if err := batch.Delete(a.Prefix+key, nil); err != nil {
			return err
		}
	}
	got, err := a.Client.SubmitBatch(ctx, batch, nil)
	for _, response := range got.Responses {
		if !bloberror.HasCode(response.Error, bloberror.BlobNotFound) {
			err = cmp.Or(err, response.Error)
		}
	}
	return err
}
