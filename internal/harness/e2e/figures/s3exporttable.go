//go:build unix

package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/plog"
)

const (
	tableRows    = 600_000
	tableStreams = 10
	// rowsPerRequest is the size of a Collector's batch.
	rowsPerRequest = 2000
)

// exportTables compares exports that derive columns with plain exports of the same rows.
func exportTables(ctx context.Context, d *deployment) error {
	requests := max(1, d.scaled(tableRows)/rowsPerRequest)
	e := exportBench{deployment: d, rows: requests * rowsPerRequest}
	w, err := d.writer(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(sendTableRows(ctx, w.url, requests), w.shutdown()); err != nil {
		return err
	}
	if err := e.compareTable(ctx, "--decode otlp", "logs-", "--decode=otlp"); err != nil {
		return err
	}
	return e.compareTable(ctx, "five columns", "orders-",
		"--column=total:int64", "--column=price:float64", "--column=paid:bool", "--column=at:timestamp", "--column=customer.id:string")
}

func (e exportBench) compareTable(ctx context.Context, name, prefix string, flags ...string) error {
	e.prefix = prefix
	export := func(flags ...string) func() (*cost, error) {
		return func() (*cost, error) {
			c, _, err := e.export(ctx, 1, flags...)
			return c, err
		}
	}
	pair, err := medianPair(export(flags...), export())
	if err != nil {
		return err
	}
	e.row(name+", compared with a plain export", pair.ratio(), "x", atLeast(0.5), pair.ours)
	e.row("  CPU, compared with a plain export", pair.ours.cpu/pair.baseline.cpu, "x", target{}, nil)
	e.row("  memory", pair.ours.peakMiB(), "MiB", atMost(256), nil)
	return nil
}

func sendTableRows(ctx context.Context, server string, requests int) error {
	for i := range requests {
		logs, err := logRequest(fmt.Sprintf("logs-%d", i%tableStreams))
		if err != nil {
			return err
		}
		if err := postBody(ctx, server+"/v1/logs", "application/x-protobuf", logs); err != nil {
			return err
		}
		if err := postBody(ctx, fmt.Sprintf("%s/v1/streams/orders-%d/rows", server, i%tableStreams), "text/plain", orderLines()); err != nil {
			return err
		}
	}
	return nil
}

func postBody(ctx context.Context, url, contentType string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		err = fmt.Errorf("POST %s: %s", url, response.Status)
	}
	return errors.Join(err, response.Body.Close())
}

func orderLines() (lines []byte) {
	const format = `{"id":%d,"total":%d,"price":%.2f,"paid":%t,"at":%q,"customer":{"id":"c-%d","country":"DE"}}` + "\n"
	for i := range rowsPerRequest {
		at := time.Now().UTC().Format("2006-01-02T15:04:05.000Z")
		lines = fmt.Appendf(lines, format, rand.Int64(), rand.IntN(100_000), 200*rand.Float64(), i%3 > 0, at, rand.IntN(50_000))
	}
	return lines
}

func logRequest(service string) ([]byte, error) {
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", service)
	resource.Resource().Attributes().PutStr("k8s.namespace.name", "production")
	resource.Resource().Attributes().PutStr("k8s.pod.name", fmt.Sprintf("%s-7d9f8b6c5-%d", service, rand.IntN(8)))
	scope := resource.ScopeLogs().AppendEmpty()
	scope.Scope().SetName("http.server")
	for range rowsPerRequest {
		r := scope.LogRecords().AppendEmpty()
		r.SetTimestamp(pcommon.NewTimestampFromTime(time.Now()))
		r.SetObservedTimestamp(pcommon.NewTimestampFromTime(time.Now()))
		r.SetSeverityNumber(plog.SeverityNumberInfo)
		r.SetSeverityText("INFO")
		r.Body().SetStr(fmt.Sprintf("handled the request for item %d in %d ms", rand.IntN(100_000), rand.IntN(500)))
		r.Attributes().PutStr("http.route", "/api/v1/items/{id}")
		r.Attributes().PutInt("http.status_code", 200)
		r.Attributes().PutInt("user.id", rand.Int64N(1_000_000))
		var trace pcommon.TraceID
		binary.LittleEndian.PutUint64(trace[:], rand.Uint64())
		binary.LittleEndian.PutUint64(trace[8:], rand.Uint64())
		r.SetTraceID(trace)
		r.SetSpanID(pcommon.SpanID(trace[8:]))
	}
	return new(plog.ProtoMarshaler).MarshalLogs(logs)
}
