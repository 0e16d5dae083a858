// Package browsertest drives headless Chromium in tests, over the DevTools protocol on a pipe.
// It needs chromium on the PATH, and skips the test otherwise.
package browsertest
