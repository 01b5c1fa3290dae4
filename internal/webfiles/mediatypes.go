package webfiles

// MediaType returns the type of a format that is common on web sites, or "". Package mime, which handles the other
// formats, depends on the host's tables, and minimal hosts have none.
func MediaType(name string) string {
	const utf8 = "; charset=utf-8"
	switch ext := extensionOf(name); ext {
	case "html", "htm":
		return "text/html" + utf8
	case "js", "mjs", "cjs":
		return "text/javascript" + utf8
	case "css", "csv", "vtt":
		return "text/" + ext + utf8
	case "txt":
		return "text/plain" + utf8
	case "md":
		return "text/markdown" + utf8
	case "json", "map":
		return "application/json"
	case "webmanifest":
		return "application/manifest+json"
	case "pdf", "wasm", "xml", "zip":
		return "application/" + ext
	case "atom", "rss", "xhtml":
		return "application/" + ext + "+xml"
	case "avif", "gif", "png", "webp":
		return "image/" + ext
	case "jpg", "jpeg":
		return "image/jpeg"
	case "svg":
		return "image/svg+xml"
	case "ico":
		return "image/vnd.microsoft.icon"
	case "otf", "ttf", "woff", "woff2":
		return "font/" + ext
	case "mp4", "webm":
		return "video/" + ext
	case "mp3":
		return "audio/mpeg"
	}
	return ""
}
