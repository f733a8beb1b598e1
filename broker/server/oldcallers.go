package server

import (
	"net/http"
	"reflect"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// knownRules returns the newest rules version that the client says it supports. It returns 0 for release 0.1.0, which
// does not send the header.
func knownRules(r *http.Request) int {
	rules, err := strconv.Atoi(r.Header.Get(api.HeaderRules))
	if err != nil {
		return 0
	}
	return rules
}

// isTooNew reports whether a program that supports these rules would call the request unverifiable.
func isTooNew(r statement.Request, rules int) bool {
	return r.IsCommand() && rules < feature.CommandGrants
}

// isProofTooNew is isTooNew for a request from the audit log.
func isProofTooNew(d broker.Dossier, r *http.Request) bool {
	return isTooNew(summary.Body[statement.Request](d.Request), knownRules(r))
}

// forRules removes the response fields that are too new for the client, because releases up to 0.4.0 refuse unknown
// fields. A field tagged since:"N" is sent only to clients that know rules version N. Such a field must be omitted from
// JSON when empty.
func forRules[Answer any](answer Answer, rules int) Answer {
	if rules >= event.Rules {
		return answer
	}
	return withoutNewerFields(reflect.ValueOf(answer), rules).Interface().(Answer)
}

// withoutNewerFields zeroes the fields that are newer than a rules version. It works on a copy, because responses share
// memory with the broker's state.
func withoutNewerFields(value reflect.Value, rules int) reflect.Value {
	isBytes := value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8
	if isBytes || value.IsZero() {
		return value
	}

	result := reflect.New(value.Type()).Elem()
	result.Set(value)
	switch value.Kind() {
	case reflect.Pointer:
		result = reflect.New(value.Type().Elem())
		result.Elem().Set(withoutNewerFields(value.Elem(), rules))
	case reflect.Slice:
		result = reflect.MakeSlice(value.Type(), value.Len(), value.Len())
		for i := range value.Len() {
			result.Index(i).Set(withoutNewerFields(value.Index(i), rules))
		}
	case reflect.Map:
		result = reflect.MakeMap(value.Type())
		for key, element := range value.Seq2() {
			result.SetMapIndex(key, withoutNewerFields(element, rules))
		}
	case reflect.Struct:
		for field, content := range result.Fields() {
			since, _ := strconv.Atoi(field.Tag.Get("since")) // the rules version that added the field; 0 without a tag
			if since > rules {
				content.SetZero()
			} else if field.IsExported() {
				content.Set(withoutNewerFields(content, rules))
			}
		}
	}
	return result
}
