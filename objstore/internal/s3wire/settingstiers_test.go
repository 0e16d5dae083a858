package s3wire

import (
	"net/http"
	"testing"
)

func TestMinIOTiersAreReadableWhateverTheirName(t *testing.T) {
	for server, harmful := range map[string]int{"MinIO": 0, "AmazonS3": 1} {
		ex := &Exchange{attempted: true, status: http.StatusOK, header: http.Header{"Server": {server}}}
		asked := NewAsked(Space{})
		asked.Lifecycle(ex, []Rule{{ID: "tiering", Enabled: true, Transitions: NeedsRestore("ARCHIVE")}}, nil)
		if len(asked.got.Expiry) != harmful || len(asked.got.Unknown) > 0 {
			t.Errorf("%s: %+v, want %d harmful rules", server, asked.got, harmful)
		}
	}
}
