// Package web is pim-ssh web: the person's own program serves pages on loopback. They show what the commands show,
// verified by the same code, and they sign with the person's own key.
//
// guard.go keeps other sites and accounts out. view.go draws a view; views.go lists them. action.go runs what a form
// asks for, and signs nothing before the person has agreed outside the browser.
//
// All pages lie side by side under one secret path, so every link is relative: "request?id=r-…".
package web
