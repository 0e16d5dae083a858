// The tests run commands in this process, so it needs the binary's setting.
//go:debug x509negativeserial=1

package cli
