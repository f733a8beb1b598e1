package model

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

// Each field, list and map of the policy goes from each of three values to each other one, in a policy with nothing
// else and in one with every setting. These policies need not be valid. The tests in ../differential sign valid ones,
// and also check that no revision waits without need.
func TestPolicyChangeIsDelayedUnlessItOnlyRemovesAccess(t *testing.T) {
	atOnce := 0
	for _, path := range pathsBelow(nil, reflect.TypeFor[policy.Document]()) {
		name := strings.Join(path, ".")
		for _, isFull := range []bool{false, true} {
			var docs []*policy.Document
			var models []*Policy
			for n := range 3 {
				if name == "expires" && n == 0 { // the only field that cannot be left out
					continue
				}
				doc := documentWith(t, path, n, isFull)
				docs = append(docs, doc)
				models = append(models, modelOf(t, doc))
			}
			if !slices.ContainsFunc(models, func(p *Policy) bool { return !slices.Equal(p.payload, models[0].payload) }) {
				t.Fatalf("%s has no generator that changes the signed policy", name)
			}

			for i, old := range docs {
				for j, next := range docs {
					if i == j || old.Stewards.Delay == 0 || old.Delays(next) {
						continue
					}
					atOnce++
					if !onlyRemoves(models[i], models[j]) {
						t.Errorf("%s skips the delay from value %d to value %d (with every setting: %t)", name, i, j, isFull)
					}
				}
			}
		}
	}
	if atOnce < 100 {
		t.Errorf("only %d changes took effect at once", atOnce)
	}
}

// pathsBelow returns the path of each field in a type, at any depth. It looks through pointers, lists and maps.
func pathsBelow(path []string, t reflect.Type) (paths [][]string) {
	for name, field := range jsonFields(t) {
		inner := append(slices.Clone(path), name)
		paths = append(append(paths, inner), pathsBelow(inner, field.Type)...)
	}
	return paths
}

// documentWith returns a policy with a delay, in which the field at path has its nth value.
func documentWith(t *testing.T, path []string, n int, isFull bool) *policy.Document {
	doc := &policy.Document{Expires: 1, Stewards: policy.Stewards{Delay: 1}}
	if isFull {
		generate(t, reflect.ValueOf(doc).Elem(), nil, 1)
		doc.Pins = nil // these would make every revision wait
	}
	generate(t, reflect.ValueOf(doc).Elem(), path, n)
	return doc
}

// generate gives the field at path its nth value, and creates whatever contains that field. Value 0 is the zero value,
// and a list or map has n items.
func generate(t *testing.T, v reflect.Value, path []string, n int) {
	isInside := len(path) > 0
	if !isInside {
		v.SetZero()
	}
	switch kind := v.Kind(); {
	case !isInside && n == 0:
	case kind == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		generate(t, v.Elem(), path, n)
	case kind == reflect.Struct && isInside:
		generate(t, v.FieldByIndex(jsonFields(v.Type())[path[0]].Index), path[1:], n)
	case kind == reflect.Struct:
		for _, field := range jsonFields(v.Type()) {
			generate(t, v.FieldByIndex(field.Index), nil, n)
		}
	case (kind == reflect.Slice || kind == reflect.Map) && isInside:
		generateItem(t, v, 1, path, n)
	case kind == reflect.Slice || kind == reflect.Map:
		for position := 1; position <= n; position++ {
			generateItem(t, v, position, nil, position)
		}
	case kind == reflect.String:
		v.SetString(fmt.Sprint("value", n))
	case kind == reflect.Bool:
		v.SetBool(n == 1)
	case v.CanInt():
		v.SetInt(int64(n))
	case v.CanUint():
		v.SetUint(uint64(n))
	default:
		t.Fatalf("a field of type %s has no generator", v.Type())
	}
}

// generateItem calls generate for one item of a list or map, counted from 1. It adds the item if that is missing.
func generateItem(t *testing.T, v reflect.Value, position int, path []string, n int) {
	item := reflect.New(v.Type().Elem()).Elem()
	if v.Kind() == reflect.Slice {
		if v.Len() < position {
			v.Set(reflect.Append(v, item))
		}
		generate(t, v.Index(position-1), path, n)
		return
	}

	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	key := reflect.New(v.Type().Key()).Elem()
	generate(t, key, nil, position)
	if old := v.MapIndex(key); old.IsValid() {
		item.Set(old)
	}
	generate(t, item, path, n)
	v.SetMapIndex(key, item)
}

func modelOf(t *testing.T, doc *policy.Document) *Policy {
	payload, err := jsonv2.Marshal(doc, jsonv2.Deterministic(true))
	p := &Policy{payload: payload}
	if err == nil {
		err = json.Unmarshal(payload, p)
	}
	if err != nil {
		t.Fatalf("a field has no generator for values that can be signed: %v", err)
	}
	return p
}
