package otlp

import "testing"

func TestNullJSONFieldsAreUnset(t *testing.T) {
	in, err := unmarshalJSON([]byte(`{"resourceLogs":[{"resource":null,"scopeLogs":[{"logRecords":[{
		"traceId":null,"spanId" : null,"timeUnixNano":null,"severityNumber":null,"flags":null,
		"body":{"stringValue":"{\"traceId\":null}","intValue":null}}]}]}]}`))
	if err != nil || in.Logs().LogRecordCount() != 1 {
		t.Fatalf("%d records, %v", in.Logs().LogRecordCount(), err)
	}
	record := in.Logs().ResourceLogs().At(0).ScopeLogs().At(0).LogRecords().At(0)
	if body := record.Body().Str(); body != `{"traceId":null}` || !record.TraceID().IsEmpty() {
		t.Errorf("body %q, trace %s", body, record.TraceID())
	}
}
