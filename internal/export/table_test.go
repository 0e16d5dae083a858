package export

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/node"
)

// withColumns returns valid options, or the error of the flags.
func withColumns(o Options, flags ...string) (Options, error) {
	o.Format, o.Part, o.Parts = Parquet, 1, 1
	for _, text := range flags {
		c, err := ParseColumn(text)
		if err != nil {
			return o, err
		}
		o.Columns = append(o.Columns, c)
	}
	return o, o.Validate()
}

func tableOf(t testing.TB, decode Decoding, flags ...string) Table {
	t.Helper()
	o, err := withColumns(Options{Decode: decode}, flags...)
	if err != nil {
		t.Fatal(err)
	}
	return o.Table()
}

func TestBadColumnsAreRefused(t *testing.T) {
	for flags, o := range map[string]Options{
		"total": {}, ":int": {}, "a:decimal": {}, "a..b:int": {}, "$.a:int": {}, "a:int=": {}, "a:int=b.c": {}, "\xff:int": {},
		"a.b:int a_b:int": {}, "id:int ID:string": {}, "Time:timestamp": {}, "error:string": {}, "offset:int": {},
		"day:string": {PartitionBy: ByDay}, "HOUR:int": {PartitionBy: ByHour},
		"total:int": {Decode: DecodeOTLP}, "body.a:int=service": {Decode: DecodeOTLP},
		strings.Repeat("a.", 16) + "a:int": {},
	} {
		_, err := withColumns(o, strings.Fields(flags)...)
		if _, usage := errors.AsType[*node.UsageError](err); !usage || !strings.Contains(err.Error(), "--column") {
			t.Errorf("%q: got %v, want a usage error that names --column", flags, err)
		}
	}
}

func TestListsAndIndexesAreNotTakenForKeys(t *testing.T) {
	for _, flag := range []string{
		"total:int,f:float", "total:int=t,f:float", "a,b:int", "a:int;b:int", "a:INT b:int", "a:int=x,y", "name=a.b:int", " a:int", "a. b:int",
		"items[0].x:int", "items[-1]:int", "items[].x:int=x", "items[*].x:int", "items.*.x:int", `a["b"]:int`,
	} {
		_, err := withColumns(Options{}, flag)
		if _, usage := errors.AsType[*node.UsageError](err); !usage || !strings.Contains(err.Error(), "--column") {
			t.Errorf("%q: got %v, want a usage error that names --column", flag, err)
		}
	}
	tableOf(t, "", "geo:long:float", "filter[name]:string", "first name:string", "dc:a b:string")
}

func TestTablesDifferOnlyIfTheirFilesDo(t *testing.T) {
	table := tableOf(t, "", "a:b.c:int", "time:timestamp=at", "day:bool")
	if same := tableOf(t, "", "a:b.c:INTEGER", "time:timestamp=at", "day:boolean=day"); same != table {
		t.Errorf("the export %s differs from the one %s", same, table)
	}
	if other := tableOf(t, "", "a:b.c:float", "time:timestamp=at", "day:bool"); other == table {
		t.Errorf("the export %s equals the one %s", other, table)
	}
	if plain := tableOf(t, ""); plain != (Table{}) {
		t.Errorf("a plain export is one %s", plain)
	}
}

func FuzzParseColumn(f *testing.F) {
	f.Add("a:b.c=d:Double=e")
	f.Add("a.b:int=a_b")
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseColumn(text)
		if err != nil {
			return
		}
		if again, _ := ParseColumn(c.String()); again != c {
			t.Errorf("%q became %+v, and then %+v", text, c, again)
		}
	})
}

func TestNewExportHasALimitOfColumns(t *testing.T) {
	s, o := inBucket(t), twoRowsPerFile()
	for i := range MaxColumns + 1 {
		o.Columns = append(o.Columns, Column{Path: "n", Type: Int64Column, Name: fmt.Sprint("n", i)})
	}
	_, err := Run(t.Context(), s.source(1), s.to, o)
	if _, refused := errors.AsType[*node.UsageError](err); !refused || !strings.Contains(err.Error(), "--column") {
		t.Fatalf("got %v, want a refusal that names --column", err)
	}
	o.Columns = o.Columns[:MaxColumns]
	_, err = Run(t.Context(), s.source(1), s.to, o)
	wantErr(t, err, nil)
	s.wantExactly(1)
}
