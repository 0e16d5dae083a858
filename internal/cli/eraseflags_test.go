package cli

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

func TestValueFilesReadAlike(t *testing.T) {
	const clean = "42\nJosé M\n"
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune("42\r\nJosé M\r\n")) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, text := range []string{clean, "\ufeff" + clean, "42\r\n\r\n \r\nJosé M", "42\rJosé M\r", "\ufeff42\n\ufeffJosé M\n", string(wide)} {
		if got, err := valueLines([]byte(text)); err != nil || !slices.Equal(got, []string{"42", "José M"}) {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
	for text, place := range map[string]string{"\n\n": "no values", "42\nJos \n": "line 2", "42\nJos\xe9\n": "line 2", string(wide[2:]): "line 1"} {
		if _, err := valueLines([]byte(text)); err == nil || !strings.Contains(err.Error(), place) || strings.Contains(err.Error(), "Jos") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

func FuzzValueLines(f *testing.F) {
	f.Add([]byte("\xff\xfe4\x002\x00\r\x00\n\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		values, _ := valueLines(data)
		if slices.ContainsFunc(values, func(v string) bool { return v == "" || strings.ContainsAny(v, "\r\n") }) {
			t.Fatalf("%q", values)
		}
	})
}

func TestEraseRefusesUnclearCommands(t *testing.T) {
	t.Parallel()
	for line, flag := range map[string]string{
		"--contains Jos": "--stream", "--stream s --topic t --key Jos": "--topic", "--stream s": "--where", "--stream= --key Jos": "--stream",
		"--stream s --where Jos": "--where", "--stream s --where name!=Jos": "--where", "--stream s --contains=": "--contains",
		"--stream s --contains M Jos": "quote", "--topic t --key-base64 Jos": "--key-base64", "--stream s --key-file - --contains-file -": "standard input",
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
