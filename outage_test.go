//go:build unix

package strandline_test

import (
	"slices"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/realstore"
)

func TestOpenDuringABucketOutage(t *testing.T) {
	s, ctx := realstore.Own(t, realstore.KindMinio, false), t.Context()
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	o := strandline.Options{Dir: t.TempDir(), Shards: 1, Stores: []string{"minio://" + s.Endpoint + "/" + s.NewBucket(t) + "?tls=false"}}
	db := open(t, o)
	_, err := db.Append(ctx, "s", []byte("before"))
	noError(t, err)
	noError(t, db.Close())

	noError(t, s.Kill())
	db = open(t, o)
	_, err = db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("during")}}, strandline.AppendOptions{Ack: client.AckLocal})
	noError(t, err)
	noError(t, s.Restart(ctx))
	noError(t, db.Flush(ctx))

	o.ReadOnly = true
	got, err := payloads(ctx, open(t, o), "s", strandline.ReadOptions{})
	if err != nil || !slices.Equal(got, []string{"before", "during"}) {
		t.Errorf("published rows: %q, %v", got, err)
	}
}
