package server

import (
	"net/http"
	"reflect"
	"strconv"

	"pim-ssh/broker/api"
	"pim-ssh/broker/event"
)

// knownRules returns the newest rules that the caller says it knows. Release 0.1.0 does not say, and gets 0.
func knownRules(r *http.Request) int {
	rules, err := strconv.Atoi(r.Header.Get(api.HeaderRules))
	if err != nil {
		return 0
	}
	return rules
}

// forRules returns an answer without the fields that are too new for a caller, because releases up to 0.4.0 refuse
// unknown fields. Such a field has the tag since:"N", where N is the rules of the first release that can read it, and is
// omitted from JSON when it is empty.
func forRules[Answer any](answer Answer, rules int) Answer {
	if rules >= event.Rules {
		return answer
	}
	return withoutNewerFields(reflect.ValueOf(answer), rules).Interface().(Answer)
}

// withoutNewerFields returns a copy, because answers share memory with the broker's state.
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
			since, _ := strconv.Atoi(field.Tag.Get("since")) // 0 without the tag
			if since > rules {
				content.SetZero()
			} else if field.IsExported() {
				content.Set(withoutNewerFields(content, rules))
			}
		}
	}
	return result
}
