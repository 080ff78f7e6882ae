"""MkDocs hooks that adapt pages written for GitHub to the documentation site."""

import logging
import posixpath
import re
from pathlib import Path
from urllib.parse import urlsplit

from mkdocs.utils import get_relative_url

REPOSITORY = Path(__file__).resolve().parents[2]
# Code blocks and code spans match first, so that the text in them stays unchanged.
MARKUP = re.compile(r"```.*?```|`[^`\n]*`|(?P<escaped_bracket>\\<)|\]\((?P<target>[^)\s]+)\)", re.DOTALL)
# Tests find examples by a label after the language, as in "```yaml spec". MkDocs cannot parse it.
LABELED_FENCE = re.compile(r"^(```\w+) .*", re.MULTILINE)
TABLE = re.compile(r"<table>.*?</table>", re.DOTALL)

log = logging.getLogger("mkdocs.hooks")


def on_page_markdown(markdown, page, config, files):
    """Replaces syntax that MkDocs lacks, and links to the repository for files that are not on the site."""

    def rewrite(match):
        if match["escaped_bracket"]:
            return "&lt;"
        url = urlsplit(match["target"] or "")
        if url.scheme or not url.path:
            return match[0]
        path = posixpath.normpath(posixpath.join(posixpath.dirname(page.file.src_uri), url.path))
        if files.get_file_from_path(path):
            return match[0]
        if not (REPOSITORY / path).exists():
            log.warning("%s links to %s, which does not exist", page.file.src_uri, path)
        view = "tree" if (REPOSITORY / path).is_dir() else "blob"
        return f"]({config.extra['repository']}/{view}/main/{url._replace(path=path).geturl()})"

    return MARKUP.sub(rewrite, LABELED_FENCE.sub(r"\1", markdown))


def on_page_content(html, page, **_):
    """Unescapes the pipes in a table's code spans as GitHub does, and loads Mermaid if needed."""
    html = TABLE.sub(lambda table: table[0].replace(r"\|", "|"), html)
    if 'class="mermaid"' in html:
        # The theme downloads Mermaid from a CDN unless the page has already loaded it.
        source = get_relative_url("assets/mermaid.min.js", page.url)
        html += f'<script src="{source}"></script>'
    return html
