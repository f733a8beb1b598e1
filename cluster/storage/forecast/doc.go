// Package forecast says in how many days a broker's disk is full, if its file system goes on filling as in the last
// week.
//
// It looks at the whole file system, because the broker stops granting whoever has filled it. It frees nothing and
// refuses nothing: package storage knows when the disk is almost full.
//
// forecast.go is the whole package.
package forecast
