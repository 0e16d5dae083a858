package httpapi

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// Each exchange is also validated against the OpenAPI document.
func TestStreamJobRoutes(t *testing.T) {
	x := tiertest.New(t, nil)
	x.Slot(tiertest.Write{Stream: "s", Rows: 3, Size: 8}, tiertest.Write{Stream: "/", Rows: 1, Size: 8})
	reader, err := coldload.New(x.Catalog, x.Classes, coldload.Config{})
	if err = errors.Join(err, stranded.RecordCleanTerm(t.Context(), x.Catalog, x.Chain, x.Term), x.Catalog.ReleaseChain(t.Context(), x.Chain, x.Owner, x.Term)); err != nil {
		t.Fatal(err)
	}
	d := setup{Reader: reader, Catalog: x.Catalog, Epoch: 1, Shards: 1, Streams: streamops.New(x.Catalog, x.Classes, reader)}
	readOnly := handlerOf(d)
	d.Trimmer = x.Catalog
	h := handlerOf(d)
	for _, c := range []struct{ request, body, want string }{
		{"PUT /v1/retention?prefix=&age=24h", "", `"age":"1d"`},
		{"PUT /v1/retention?age=1d", "", "invalid-request"},
		{"PUT /v1/retention?prefix=s&age=0s", "", "invalid-request"},
		{"PUT /v1/retention?prefix=%ff&age=1d", "", "invalid-name"},
		{"PUT /v1/retention?prefix=s&age=forever&dry_run=true", "", `"streams":0`},
		{"DELETE /v1/retention?prefix=s", "", "no-such-rule"},
		{"GET /v1/retention", "", `[{"prefix":"","age":"1d"}]`},
		{"POST /v1/streams/none/cursors/c/pull", "", "no-such-stream"},
		{"GET /v1/streams/none/rows?tail=5", "", `"title":"no such stream"`},
		{"GET /v1/streams/none/rows?from=now", "", `"title":"no such stream"`},
		{"PUT /v1/streams/none/cursors/c", "", `"title":"no such stream"`},
		{"POST /v1/streams/none/trim", `{"below":"2"}`, `"title":"no such stream"`},
		{"POST /v1/streams/none/trim", `{"before":"1d"}`, `"title":"no such stream"`},
		{"DELETE /v1/streams/none", "", `"title":"no such stream"`},
		{"POST /v1/streams/s/cursors/c/ack", `{"token":"1.1"}`, "no-such-consumer"},
		{"POST /v1/streams/s/cursors/c/pull?limit=1", "", `"token":"e1.t1.1"`},
		{"POST /v1/streams/s/cursors/c/pull?limit=1&after=e1.t1.1", "", `"seq":2`},
		{"POST /v1/streams/s/cursors/c/ack", `{"token":"1"}`, "invalid-request"},
		{"POST /v1/streams/s/cursors/c/ack", `{"token":"1.9"}`, "beyond-tip"},
		{"POST /v1/streams/s/cursors/c/ack", `{"token":"e1.t1.1"}`, `"seq":2`},
		{"GET /v1/cursors?stream=s", "", `"lag":2`},
		{"GET /v1/streams?cursors=true", "", `"lag":2`},
		{"PUT /v1/streams/s/cursors/c?to=9", "", "beyond-tip"},
		{"PUT /v1/streams/s/cursors/c?to=3", "", `"seq":3`},
		{"POST /v1/streams/s/trim", `{"before":"1d","below":"2"}`, "invalid-request"},
		{"POST /v1/streams/s/trim", `{"before":"+1h"}`, "invalid-request"},
		{"GET /v1/streams/s/rows?until=%2B1h", "", "invalid-request"},
		{"GET /v1/streams/s/rows?until=0", "", "invalid-request"},
		{"GET /v1/streams/s/rows?since=0", "", "invalid-request"},
		{"POST /v1/streams/s/trim", `{"before":"1900-01-01"}`, `"unchanged":true`},
		{"POST /v1/streams/s/trim", `{"before":"2100-01-01"}`, `"seq":4`},
		{"POST /v1/streams/s/cursors/c/pull", "", `"code":"trimmed"`},
		{"GET /v1/cursors", "", `"trimmed":true`},
		{"DELETE /v1/streams/s/cursors/c", "", "removed"},
		{"POST /v1/streams/%2F/cursors/c/pull", "", `"seq":4`},
		{"PUT /v1/streams/s/cursors/%2F", "", `"name":"/"`},
		{"DELETE /v1/streams", "", "invalid-request"},
		{"DELETE /v1/streams?prefix=s&dry_run", "", "invalid-request"},
		{"DELETE /v1/streams?prefix=s&purge=true", "", `"sample":["s"]`},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		if method != "GET" && !strings.Contains(target, "dry_run") {
			if rec, _ := do(t, readOnly, method, target, jsonType, strings.NewReader(c.body)); rec.Code < 400 {
				t.Errorf("%s: a reader responded with %d", c.request, rec.Code)
			}
		}
		if rec, _ := do(t, h, method, target, jsonType, strings.NewReader(c.body)); !strings.Contains(rec.Body.String(), c.want) {
			t.Errorf("%s %s: %s, want %s", c.request, c.body, rec.Body, c.want)
		}
	}
}
