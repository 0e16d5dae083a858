package strandline_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/rebuild"
)

func TestReadFailsAfterARebuildUnderIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	writer := open(t, strandline.Options{Dir: dir})
	_, err := writer.Append(ctx, "s", []byte("row"))
	noError(t, errors.Join(err, writer.Close()))
	reader := open(t, strandline.Options{Dir: dir, ReadOnly: true})
	_, err = node.Rebuild(ctx, node.Config{Dir: dir}, rebuild.Options{})
	noError(t, err)
	_, err = payloads(ctx, reader, "s", strandline.ReadOptions{})
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != "rolled-back" || ctx.Err() != nil {
		t.Errorf("got %v, want rolled-back", err)
	}
}
