//go:build unix

package azurestore

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/azurite"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/storetest"
	"github.com/strandline/strandline/objstore"
)

// site is a container on Azurite with two drivers, as if in two processes.
type site struct {
	*testing.T
	server          *azurite.Server
	proxy           *faultproxy.Proxy
	direct, proxied *Driver
}

func TestAzurite(t *testing.T) {
	server := azurite.ForTest(t)
	for name, run := range map[string]func(site){
		"Driver":                  func(s site) { storetest.Run(s.T, func(*testing.T) objstore.Driver { return s.direct }) },
		"Store":                   func(s site) { storetest.RunStore(s.T, func(*testing.T) objstore.Driver { return s.direct }) },
		"Doctor":                  passesDoctor,
		"AbortSparesRivalUpload":  abortSparesRivalUpload,
		"AbortSparesRivalObject":  abortSparesRivalObject,
		"AbortStopsDelayedCommit": abortStopsDelayedCommit,
		"InterruptedAbort":        interruptedAbort,
		"LatePart":                latePart,
		"Placeholder":             placeholderIsNoObject,
		"Snapshots":               deletesSnapshots,
		"MissingContainer":        missingContainer,
		"SAS":                     worksWithSAS,
	} {
		t.Run(name, func(t *testing.T) {
			proxy, err := faultproxy.Start(faultproxy.Config{Upstream: "http://" + server.Address})
			want(t, err, nil)
			t.Cleanup(func() { want(t, proxy.Close(), nil) })
			path := server.NewContainer(t) + "/tier"
			run(site{t, server, proxy, dialed(t, azurite.URL(server.Address, path)), dialed(t, azurite.URL(proxy.Endpoint(), path))})
		})
	}
}

func (s site) want(err, kind error) {
	s.Helper()
	want(s.T, err, kind)
}

func (s site) upload(key, text string) (string, []objstore.Part) {
	s.Helper()
	id, err := s.direct.CreateUpload(s.Context(), key, nil)
	s.want(err, nil)
	part, err := s.direct.UploadPart(s.Context(), key, id, 1, strings.NewReader(text), int64(len(text)))
	s.want(err, nil)
	return id, []objstore.Part{part}
}

func (s site) holds(key, text string) {
	s.Helper()
	body, _, err := s.direct.Get(s.Context(), key, objstore.Whole, "")
	s.want(err, nil)
	got, err := io.ReadAll(body)
	s.want(errors.Join(err, body.Close()), nil)
	if string(got) != text {
		s.Fatalf("%s holds %q, want %q", key, got, text)
	}
}

// isEmpty asks the server, so that it also sees what the driver hides.
func (s site) isEmpty() {
	s.Helper()
	options := &container.ListBlobsFlatOptions{Include: container.ListBlobsInclude{UncommittedBlobs: true, Snapshots: true}}
	page, err := s.server.Client.NewContainerClient(s.direct.space.Bucket).NewListBlobsFlatPager(options).NextPage(s.Context())
	s.want(err, nil)
	for _, item := range page.Segment.BlobItems {
		s.Errorf("%s is left", *item.Name)
	}
}

func (s site) sweep() {
	s.Helper()
	uploads, err := s.direct.ListUploads(s.Context(), "")
	s.want(err, nil)
	for _, u := range uploads {
		s.want(s.direct.Abort(s.Context(), u.Key, u.ID), nil)
	}
}

// before runs f once, while the proxy holds the first request of a kind.
func (s site) before(op objstore.Op, f func() error) {
	done := make(chan error, 1)
	s.proxy.Clear()
	s.proxy.Add(&faultproxy.Rule{Ops: []objstore.Op{op}, Fault: faultproxy.Reset{}, When: func(seen int) bool {
		if seen == 1 {
			done <- f()
		}
		return false
	}})
	s.Cleanup(func() {
		if len(done) == 0 {
			s.Fatalf("no %s was sent", op)
		}
		s.want(<-done, nil)
	})
}

func passesDoctor(s site) {
	first, err := doctor.Quick(s.Context(), s.direct, doctor.Options{Prefix: "doctor/", Race: true, Limit: 5 * time.Minute})
	if err != nil || !first.OK() {
		s.Fatalf("a first start: %v, %+v", err, first.Results)
	}
	report, err := doctor.Run(s.Context(), s.direct, doctor.Options{Prefix: "doctor/"})
	s.want(err, nil)
	versioning, _ := report.Find("versioning")
	lifecycle, _ := report.Find("lifecycle-expiry")
	if !report.OK() || versioning.Outcome != doctor.OK || !strings.Contains(lifecycle.Detail, "management-policy") {
		s.Errorf("%+v\n%+v\n%+v\n%+v", report.Refused(), report.Unproven(), versioning, lifecycle)
	}
	s.isEmpty()
}

func abortSparesRivalUpload(s site) {
	kept, keptParts := s.upload("k", "kept")
	aborted, abortedParts := s.upload("k", "aborted")
	s.want(s.direct.Abort(s.Context(), "k", aborted), nil)
	s.want(errOf(s.proxied.Complete(s.Context(), "k", aborted, abortedParts, once)), objstore.ErrNotFound)
	s.want(errOf(s.proxied.Complete(s.Context(), "k", kept, keptParts, once)), nil)
	s.want(s.direct.Abort(s.Context(), "k", kept), nil)
	s.holds("k", "kept")
}

func abortSparesRivalObject(s site) {
	for _, op := range []objstore.Op{objstore.OpAbort, objstore.OpComplete, objstore.OpDelete} {
		key := string(op)
		id, _ := s.upload(key, "aborted")
		s.before(op, func() error { return put(s.Context(), s.direct, key, "rival") })
		s.want(s.proxied.Abort(s.Context(), key, id), nil)
		s.holds(key, "rival")
	}
}

func abortStopsDelayedCommit(s site) {
	id, parts := s.upload("k", "rows")
	s.before(objstore.OpComplete, func() error { return s.direct.Abort(s.Context(), "k", id) })
	s.want(errOf(s.proxied.Complete(s.Context(), "k", id, parts, once)), objstore.ErrNotFound)
	s.isEmpty()
}

func interruptedAbort(s site) {
	const requests = 6
	for n := 1; n <= requests+1; n++ {
		id, _ := s.upload("k", "rows")
		s.proxy.Clear()
		s.proxy.Add(&faultproxy.Rule{When: faultproxy.Nth(n), Fault: faultproxy.InternalError()})
		if err := s.proxied.Abort(s.Context(), "k", id); (err == nil) != (n > requests) {
			s.Fatalf("request %d failed, and Abort returned %v", n, err)
		}
		s.sweep()
		s.isEmpty()
	}
}

func latePart(s site) {
	id, _ := s.upload("k", "rows")
	s.want(s.direct.Abort(s.Context(), "k", id), nil)
	part, err := s.proxied.UploadPart(s.Context(), "k", id, 1, strings.NewReader("late"), 4)
	s.want(err, nil)
	s.want(errOf(s.proxied.Complete(s.Context(), "k", id, []objstore.Part{part}, once)), objstore.ErrNotFound)
	s.sweep()
	s.isEmpty()
}

func placeholderIsNoObject(s site) {
	ctx := s.Context()
	for _, key := range []string{"put", "upload", "race"} {
		s.want(errOf(s.direct.putPlaceholder(ctx, key, "")), nil)
	}
	s.want(errOf(s.direct.Head(ctx, "put")), objstore.ErrNotFound)
	for _, span := range []objstore.Range{objstore.Whole, objstore.Suffix(1), {Length: 1}, {Offset: 5, Length: 1}} {
		_, _, err := s.direct.Get(ctx, "put", span, "")
		s.want(err, objstore.ErrNotFound)
	}
	if page, err := s.direct.List(ctx, "", "", "", 10); err != nil || len(page.Objects) > 0 {
		s.Errorf("listed %v, %v", page, err)
	}
	s.want(put(ctx, s.direct, "put", "rows"), nil)
	s.holds("put", "rows")
	id, parts := s.upload("upload", "rows")
	s.want(errOf(s.direct.Complete(ctx, "upload", id, parts, once)), nil)
	s.holds("upload", "rows")

	// A rival replaces the placeholder after this writer has read its ETag.
	s.proxy.Add(&faultproxy.Rule{Method: http.MethodPut, Fault: faultproxy.Reset{}, When: func(seen int) bool {
		return seen == 2 && put(ctx, s.direct, "race", "winner") != nil
	}})
	s.want(put(ctx, s.proxied, "race", "loser"), objstore.ErrUnavailable)
	s.want(put(ctx, s.proxied, "race", "loser"), objstore.ErrExists)
	s.holds("race", "winner")
}

func deletesSnapshots(s site) {
	for _, keys := range [][]string{{"alone"}, {"a/b=2F~1", "c"}} {
		for _, key := range keys {
			s.want(put(s.Context(), s.direct, key, "rows"), nil)
			s.want(errOf(s.direct.blob(key).CreateSnapshot(s.Context(), nil)), nil)
		}
		s.want(remove(s.Context(), s.direct, keys...), nil)
		s.isEmpty()
	}
}

func missingContainer(s site) {
	url := azurite.URL(s.server.Address, "missing")
	s.want(errOf(Open(s.Context(), url)), objstore.ErrInvalid)
	for name, call := range calls(s.Context(), dialed(s.T, url)) {
		if err := call(); !errors.Is(err, objstore.ErrInvalid) || errors.Is(err, objstore.ErrNotFound) {
			s.Errorf("%s: %v", name, err)
		}
	}
}

func worksWithSAS(s site) {
	open := func(allowed sas.ContainerPermissions) *Driver {
		signed, err := s.direct.container.GetSASURL(allowed, time.Now().Add(time.Hour), nil)
		s.want(err, nil)
		_, token, _ := strings.Cut(signed, "?")
		s.Setenv(azurite.KeyVariable, "")
		s.Setenv(envSAS+"_EMULATED", "?"+token)
		return dialed(s.T, s.direct.Name())
	}
	ctx := s.Context()
	reader, writer := open(sas.ContainerPermissions{Read: true, List: true}), open(sas.ContainerPermissions{Read: true, List: true, Write: true, Delete: true})
	s.want(put(ctx, reader, "k", "rows"), objstore.ErrDenied)
	id, parts := s.upload("k", "rows")
	s.want(errOf(writer.Complete(ctx, "k", id, parts, once)), nil)
	s.want(errOf(reader.Head(ctx, "k")), nil)
	s.want(errOf(reader.ListUploads(ctx, "")), nil)
	s.want(remove(ctx, reader, "k"), objstore.ErrDenied)
	s.want(remove(ctx, writer, append(slices.Repeat([]string{"absent"}, deletesInFlight), "k")...), nil)
	id, _ = s.upload("aborted", "rows")
	s.want(writer.Abort(ctx, "aborted", id), nil)
	s.isEmpty()
}
