// Package unwrap finds a catalog's driver, or another of its layers, behind wrappers.
//
// The product's own wrappers have an Unwrap method. A program's wrapper cannot be made to have one,
// because the released catalog interfaces cannot grow, and it hides every method that was added later.
// Safety checks need those methods. So As calls such a wrapper's Now method with a context in which
// the layers below leave references to themselves.
package unwrap
