package rowformat

import (
	"encoding/json"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestEnvelopeAttributes(t *testing.T) {
	t.Parallel()
	const headers = `"headers":[{"key":"a","value":""},{"key":"a"},{"key_base64":"/w==","value_base64":"/w=="}]`
	for line, want := range map[string]string{
		`{"payload":"v","key":""}`:                                 `{"offset":0,"key":""}`,
		`{"payload":"v","key_base64":"/w=="}`:                      `{"offset":0,"key_base64":"/w=="}`,
		`{"payload_null":true}`:                                    `{"offset":0,"payload_null":true}`,
		`{"payload":"v",` + headers + `}`:                          `{"offset":0,` + headers + `}`,
		`{"payload":"v","key":null,"headers":null}`:                `{}`,
		`{"stream":"s","epoch":1,"seq":1,"offset":4,"payload":""}`: `{}`,

		`{"payload":"v","ts":5,"kafka_timestamp":"9223372036854775807"}`: `{"offset":0,"kafka_timestamp":"9223372036854775807"}`,
		`{"payload":"v","kafka_timestamp":"9223372036854775808"}`:        "",
		`{"payload":"v","kafka_timestamp":"5"}`:                          "",

		`{"payload":"v","offset":4}`:                      "",
		`{"payload":"v","payload_null":true}`:             "",
		`{"payload":"v","key":"a","key_base64":"YQ=="}`:   "",
		`{"payload":"v","key":"\ud800"}`:                  "",
		`{"payload":"v","key":1}`:                         "",
		`{"payload":"v","headers":{"a":"b"}}`:             "",
		`{"payload":"v","headers":[{"value":"b"}]}`:       "",
		`{"payload":"v","headers":[{"key":"a","v":"b"}]}`: "",
	} {
		for _, detect := range []bool{false, true} {
			d, row := Decoder{Format: Envelope, Detect: detect, Txn: []byte("t")}, segment.Row{}
			_, err := d.Decode([]byte(line), &row)
			a, txn := AttributesOf(row)
			got, _ := json.Marshal(a)
			if (err != nil) != (want == "") || err == nil && (string(got) != want || string(txn) != "t") {
				t.Errorf("%s: got %s with txn %q, %v; want %q", line, got, txn, err, want)
			}
		}
	}
}
