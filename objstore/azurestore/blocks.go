package azurestore

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// All block names of a blob must have the same length, so an ID and each label have a fixed one.
const (
	timeDigits = 12
	idLength   = 30
	beginLabel = "begin"
	abortLabel = "abort"
)

func partLabel(number int) string { return fmt.Sprintf("%05d", number) }

// newUploadID starts with the time, because Azure records none for a block.
func newUploadID(now time.Time) string {
	return fmt.Sprintf("%0*x%s", timeDigits, now.UnixMilli(), rand.Text()[:idLength-timeDigits])
}

func startOf(id string) (_ time.Time, valid bool) {
	if len(id) != idLength {
		return time.Time{}, false
	}
	millis, err := strconv.ParseInt(id[:timeDigits], 16, 64)
	return time.UnixMilli(millis).UTC(), err == nil
}

func blockName(id, label string) string {
	return base64.StdEncoding.EncodeToString([]byte(id + "." + label))
}

func parseBlockName(name string) (id, label string, ours bool) {
	decoded, err := base64.StdEncoding.DecodeString(name)
	id, label, _ = strings.Cut(string(decoded), ".")
	_, valid := startOf(id)
	return id, label, err == nil && valid && len(label) == len(beginLabel)
}

// blockSizes are the blocks of one upload, by label. Azure has no empty blocks.
type blockSizes map[string]int64

func (b blockSizes) live() bool { return b[beginLabel] > 0 && b[abortLabel] == 0 }

// staged are the uncommitted blocks of one blob, by upload ID.
type staged map[string]blockSizes

func (s staged) liveIDs() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(id string) bool { return !s[id].live() })
}

func (d *Driver) stagedAt(ctx context.Context, key string) (staged, error) {
	ctx, r := newRequest(ctx, objstore.OpListUploads, key)
	r.KeepBody = true
	got, err := d.blob(key).GetBlockList(ctx, blockblob.BlockListTypeUncommitted, nil)
	if err := r.document("BlockList", err); err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	uploads := staged{}
	for _, block := range got.UncommittedBlocks {
		id, label, ours := parseBlockName(value(block.Name))
		if !ours {
			continue
		}
		if uploads[id] == nil {
			uploads[id] = blockSizes{}
		}
		uploads[id][label] = value(block.Size)
	}
	return uploads, nil
}

func (d *Driver) stage(ctx context.Context, key, name string, body io.ReadSeeker, size int64) error {
	content, err := newPayload(body, size)
	if err != nil {
		return s3wire.Invalid(objstore.OpUploadPart, key, err)
	}
	ctx, r := newRequest(ctx, objstore.OpUploadPart, key)
	_, err = d.blob(key).StageBlock(ctx, name, content.open(), &blockblob.StageBlockOptions{TransactionalValidation: content.sum})
	return r.acknowledged(err)
}

func (d *Driver) mark(ctx context.Context, key, id, label string) error {
	return d.stage(ctx, key, blockName(id, label), strings.NewReader("."), 1)
}

// commit returns the request that makes a blob of these blocks, and discards all others.
func (d *Driver) commit(key string, names []string, contentType string, meta map[string]*string) writeFunc {
	return func(ctx context.Context, when *blob.AccessConditions) error {
		_, err := d.blob(key).CommitBlockList(ctx, names, &blockblob.CommitBlockListOptions{
			AccessConditions: when, Metadata: meta, HTTPHeaders: &blob.HTTPHeaders{BlobContentType: &contentType},
		})
		return err
	}
}

func blocksAreGone(err error) bool {
	var answer *s3wire.Answer
	return errors.As(err, &answer) && answer.Code == "InvalidBlockList"
}
