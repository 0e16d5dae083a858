package cli

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/strandline/strandline/internal/rowformat"
)

func TestValueFilesReadAlike(t *testing.T) {
	const clean = "42\nJosé M\n"
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune("42\r\nJosé M\r\n")) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, text := range []string{
		clean, "\ufeff" + clean, "42\r\n\r\n \r\nJosé M", "42\rJosé M\r", "\ufeff42\n\ufeffJosé M\n", string(wide), " 42\u00a0\n\u200eJosé M \n",
		"42,\nJosé M,,\n,\n", ";42\n;José M;\n", "42\t\nJosé M\t\n", `"42",""` + "\n" + `"Jos\u00e9 M"`, "'42',\n'José M'\n", `="42"` + "\nJosé M",
		"ID\n" + clean, `"customer.id"` + "\n" + clean, "   who  \n--------\n 42\n \n José M\n(3 rows)\n\n", "id\n42\nJosé M\n(2 rows)\n",
		"+--------+\n| who    |\n+--------+\n| 42     |\n| José M |\n+--------+\n2 rows in set (0.00 sec)\n",
		"┌─────────┐\n│   who   │\n│ varchar │\n├─────────┤\n│      42 │\n│         │\n│ José M  │\n└─────────┘\n",
		"┌─────────┐\n│   who   │\n│ varchar │\n├─────────┤\n│ 42      │\n│ José M  │\n├─────────┤\n│ 2 rows  │\n└─────────┘\n",
		"┌────────┐\n│  who   │\n├────────┤\n│ 42     │\n│ José M │\n└────────┘\n", "|  who   |\n|--------|\n| 42     |\n| José M |\n",
	} {
		if got, err := readValueFile([]byte(text), "where", "customer.id"); err != nil || !slices.Equal(got.values, []string{"42", "José M"}) {
			t.Errorf("%q: got %q, %v", text, got.values, err)
		}
	}
	// A line of dashes is left to the server, which refuses it.
	got, err := readValueFile([]byte("Ann Berg\n---\n\n\"Berg, \"\"Jo\"\"\"\nauth0|7\n{\"a\":1,\"b\":2}\nO'Neil"), "contains", "")
	if want := []string{"Ann Berg", "---", `Berg, "Jo"`, "auth0|7", `{"a":1,"b":2}`, "O'Neil"}; err != nil || !slices.Equal(got.values, want) || got.lines[2] != 4 {
		t.Errorf("got %+v, %v", got, err)
	}
	for text, place := range map[string]string{
		"\n\n": "no values", "42\nJos\xe9\n": "line 2", string(wide[2:]): "line 1", "42\nJos,7\n": "line 2", "42,\n,Jos\n": "line 2",
		"phone\nJos\n": "line 1", "Report 7\n\nCustomer ID\nJos\n": "line 3", "Jostelefon\n+47 555\n": "line 1", "id|email\n7|Jos\n": "line 1",
		" a | b\n---+---\n 1 | Jos\n": "line 3", "42\n4.7555E+11\n": "line 2", "\"Jos\nM\"\n": "line 1", `"Jos\tom"`: "line 1",
		// These tables have no header, omit rows, shorten or wrap a value, or have two columns.
		"+-----+\n| Jos |\n| 7   |\n+-----+\n": "line 2", "┌─────┐\n│ Jos │\n│ 7   │\n└─────┘\n": "line 2", "7\n│ Jos │\n": "line 2",
		"│ a │\n├───┤\n│ 7 │\n│ · │\n│ 9 │\n": "line 4", "│ a │\n├───┤\n│ 7 │\n├───┤\n│ 90 rows (40 shown) │\n": "line 5",
		"│ a │\n├───┤\n│ Jos… │\n": "line 3", "| a |\n+---+\n| Jos |\n| M |\n+---+\n| 7 |\n": "line 6", "  who = Jos\n": "line 1",
		"| a |\n|---|\n| " + strings.Repeat("Jos", 20) + " |\n| M |\n": "line 3", "| a | b |\n|---|---|\n| Jos |   |\n": "line 3",
		"┌────────┐\n│   id   │\n│ int32  │\n├────────┤\n│ 0 rows │\n└────────┘\n": "no values",
	} {
		if _, err := readValueFile([]byte(text), "contains", ""); err == nil || !strings.Contains(err.Error(), place) || strings.Contains(err.Error(), "Jos") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func TestPlainLinesReadLikeQuotedOnes(t *testing.T) {
	for _, flag := range []string{"contains", "where", "key"} {
		lines := []string{"7", "a.B-c_1@x.org", "-1", "1e5", "--3--", "@", "0042"}
		plain, err := readValueFile([]byte(strings.Join(lines, "\n")), flag, "id")
		stopOnError(t, err)
		quoted, err := readValueFile([]byte(`"`+strings.Join(lines, "\"\n\"")+`"`), flag, "id")
		stopOnError(t, err)
		if !slices.Equal(plain.values, lines) || !reflect.DeepEqual(plain, quoted) {
			t.Errorf("%s: %v, but %v in quotes", flag, plain, quoted)
		}
	}
	for _, text := range []string{",7\n8\n", "7\nemail\n", strings.Repeat("7\n", rowformat.MaxMatchValues+1)} {
		if _, err := readValueFile([]byte(text), "contains", ""); err == nil {
			t.Errorf("%.20q was accepted", text)
		}
	}
}

func FuzzValueFile(f *testing.F) {
	f.Add([]byte("\xff\xfe4\x002\x00\r\x00\n\x00"))
	f.Add([]byte(" id\n----\n| \"a\\n\",\n(1 row)\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		got, _ := readValueFile(data, "contains", "")
		if len(got.values) != len(got.lines) || slices.ContainsFunc(got.values, func(v string) bool { return v == "" || strings.ContainsAny(v, "\r\n") }) {
			t.Fatalf("%+v", got)
		}
	})
}

func TestEraseNamesLinesButNoValues(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := startWriter(t, nil, dir)
	cli(t, `{"mail":"liv@x.no","note":"\u202e"}`+"\nto joliv@x.no \x1b[2J\n", "append", "s", "--format", "lines", "--server", w.url).want(t, exitOK)
	erase := func(list, flags string) result {
		got := cli(t, list, with(strings.Fields("erase --stream s --contains-file - "+flags), "--server", w.url)...)
		if strings.Contains(got.out+got.err, "Jos") || strings.Contains(got.out+got.err, "\x1b") {
			t.Errorf("%s: it prints a value or a control character: %s%s", flags, got.out, got.err)
		}
		return got
	}
	erase("liv@x.no\n\nNULL\n", "--contains Jos --yes").want(t, exitUsage, "line 3 of --contains-file")
	const list = "Jos 1\nliv@x.no\n\nJos 4\n"
	erase(list, "--dry-run --show-rows").want(t, exitDamage, "delete\ts\t1.1\t{", "uncertain\ts\t1.2\tto joliv", "2 of 3 values", "lines 1, 4 of")
	erase(list, "--yes --reference T-1").want(t, exitDamage, "Erased 1 row", "s 1.2: ", "--keep-reviewed")
	erase(list, "--yes --reference T-1 --keep-reviewed --json").want(t, exitOK, `"reviewed": 1`, `"lines"`)
}

func TestEraseRefusesAListInOneFlag(t *testing.T) {
	t.Parallel()
	w := startWriter(t, nil, t.TempDir())
	cli(t, `{"id":100,"name":"Berg,Jos"}`+"\n"+`{"id":101,"name":"Liv"}`+"\n", "append", "s", "--format", "lines", "--server", w.url).want(t, exitOK)
	erase := func(list, flags string) result {
		return cli(t, list, with(strings.Fields("erase --stream s --yes --reference T-1 "+flags), "--server", w.url)...)
	}
	erase("", "--where id=100,101").want(t, exitUsage, "value 1 of --where id", "repeat the flag")
	erase("", "--contains Liv --contains a@x.no;b@x.no").want(t, exitUsage, "value 2 of --contains", "repeat the flag")
	if got := cli(t, "", "receipts", "ls", "--server", w.url); strings.Contains(got.out, "T-1") {
		t.Errorf("a refusal has a receipt: %s", got.out)
	}
	erase("", "--where id=100 --where name=Liv --all --dry-run").want(t, exitOK, "2 of 2 values matched no row that meets every condition")
	erase("", "--where name=Berg,Jos").want(t, exitOK, "Erased 1 row")
	erase("", "--where name=Berg,Jos").want(t, exitOK, "Erased 0 rows")
	erase("", "--where name=Liv,Jos").want(t, exitUsage, "repeat the flag")
	erase(`"Liv,Jos"`, "--where-file name=-").want(t, exitOK, "Erased 0 rows")
}

func TestEraseRefusesUnclearCommands(t *testing.T) {
	t.Parallel()
	for line, flag := range map[string]string{
		"--contains Jos": "--stream", "--stream s --topic t --key Jos": "--topic", "--stream s": "--where", "--stream= --key Jos": "--stream",
		"--stream s --where Jos": "--where", "--stream s --where name!=Jos": "--where", "--stream s --contains=": "--contains",
		"--stream s --contains M Jos": "quote", "--topic t --key-base64 Jos": "--key-base64", "--stream s --key-file - --contains-file -": "standard input",
		"--stream s --contains Jos": "--yes", "--stream s --where a=Jos --where b=Jos --yes": "--all", "--stream s --key Jos --substring": "--contains",
		"--stream s --key Jos --show-rows --yes": "--dry-run", "--stream s --key Jos --keep-reviewed": "--reference", "--stream s --position-file -": "line 1",
		"--stream s --where a=Jos --contains Jos --yes": "--all", "--topic t --where a=Jos --key Jos --yes": "--all", "--topic t --contains-file - --key Jos --yes": "--all",
	} {
		got := cli(t, "Jos\n", strings.Fields("erase --dir "+t.TempDir()+" "+line)...)
		got.want(t, exitUsage, flag)
		if strings.Contains(got.err, "Jos") {
			t.Errorf("the error quotes a value: %s", got.err)
		}
		if flag == "--contains" && strings.Contains(got.err, "warning") {
			t.Errorf("the error is also a warning: %s", got.err)
		}
	}
}
