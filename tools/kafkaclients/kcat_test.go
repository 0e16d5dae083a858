package kafkaclients

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

type kcat struct{}

func (kcat) command(j job, args ...string) []string {
	command := []string{"kcat", "-F", "/dev/null", "-b", j.Address} // -F ignores the user's settings
	set := func(name, value string) {
		if value != "" {
			command = append(command, "-X", name+"="+value)
		}
	}
	e := j.withDefaults()
	set("security.protocol", e.securityProtocol())
	set("ssl.ca.location", e.CA)
	set("ssl.certificate.location", e.Certificate)
	set("ssl.key.location", e.Certificate)
	set("sasl.mechanism", string(e.Mechanism))
	set("sasl.username", e.User)
	set("sasl.password", e.Password)
	for name, value := range j.clientSettings {
		set(name, value)
	}
	return append(command, args...)
}

// produce runs kcat once for each run of records that need the same flags.
func (k kcat) produce(ctx context.Context, j job) error {
	command := k.command(j, "-P", "-t", j.Topic)
	if j.Codec != "" {
		command = append(command, "-X", "compression.codec="+string(j.Codec))
	}
	if j.Idempotent {
		command = append(command, "-X", "enable.idempotence=true", "-E") // without -E, kcat exits when it loses its only broker
	}
	if j.TransactionalID != "" {
		command = append(command, "-X", "transactional.id="+j.TransactionalID)
	}
	for rest := j.Records; len(rest) > 0; {
		var input bytes.Buffer
		flags := kcatFlags(rest[0])
		for ; len(rest) > 0 && slices.Equal(flags, kcatFlags(rest[0])); rest = rest[1:] {
			if rest[0].Key != nil {
				fmt.Fprintf(&input, "%s\t", rest[0].Key)
			}
			fmt.Fprintf(&input, "%s\n", rest[0].Value)
		}
		if err := runProgram(ctx, slices.Concat(command, flags), &input, nil); err != nil {
			return err
		}
	}
	return nil
}

func (k kcat) stream(ctx context.Context, j job, lines io.Reader) error {
	return runProgram(ctx, k.command(j, "-P", "-t", j.Topic, "-K", "\t", "-X", "enable.idempotence=true", "-E"), lines, nil)
}

func kcatFlags(r record) (flags []string) {
	if r.Key != nil {
		flags = append(flags, "-K", "\t")
	}
	if r.Value == nil {
		flags = append(flags, "-Z")
	}
	for _, h := range r.Headers {
		if h.Value != nil {
			h.Key += "=" + string(h.Value)
		}
		flags = append(flags, "-H", h.Key)
	}
	return flags
}

func (k kcat) consume(ctx context.Context, j job, report func(record)) error {
	args := []string{"-C", "-t", j.Topic, "-p", "0", "-o", fmt.Sprint(j.Offset)}
	if j.Since != 0 {
		args[len(args)-1] = fmt.Sprint("s@", j.Since)
	}
	if j.Group != "" {
		args = []string{"-X", "auto.offset.reset=earliest", "-G", j.Group, j.Topic}
	}
	if j.Faults {
		args = append([]string{"-E"}, args...)
	}
	command := k.command(j, append([]string{"-u", "-f", `%p %o %T %K %S h%h\n%k%s`}, args...)...)
	return runProgram(ctx, command, nil, func(output io.Reader) error {
		for buffered := bufio.NewReader(output); ; {
			r, err := readKcatRecord(buffered)
			if err != nil {
				return err
			}
			report(r)
		}
	})
}

func readKcatRecord(output *bufio.Reader) (r record, err error) {
	line, err := output.ReadString('\n')
	if err != nil {
		return r, err
	}
	var keyBytes, valueBytes int
	var headers string
	if _, err := fmt.Sscan(line, &r.Partition, &r.Offset, &r.Millis, &keyBytes, &valueBytes, &headers); err != nil {
		return r, fmt.Errorf("kcat printed %q: %w", line, err)
	}
	for text := range strings.FieldsFuncSeq(headers[1:], func(c rune) bool { return c == ',' }) {
		key, value, _ := strings.Cut(text, "=")
		h := header{Key: key}
		if value != "NULL" {
			h.Value = []byte(value)
		}
		r.Headers = append(r.Headers, h)
	}
	field := func(n int) (b []byte) {
		if n >= 0 && err == nil {
			b = make([]byte, n)
			_, err = io.ReadFull(output, b)
		}
		return b
	}
	r.Key, r.Value = field(keyBytes), field(valueBytes)
	return r, err
}

func (kcat) createTopic(context.Context, job) error { return errors.ErrUnsupported }
