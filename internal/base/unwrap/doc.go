// Package unwrap finds the built-in catalog behind a program's wrapper.
//
// The released catalog interfaces cannot grow, so a wrapper that embeds one hides every method
// that was added later. Safety checks need those methods. They call the wrapper's Now method with
// a context in which the built-in catalog leaves a reference to itself.
package unwrap
