/* The zlib dictionary with which SPDY peers compress header blocks. Source: SPDY Protocol, draft
 * 3.1, section 2.6.10.1. It has 1,423 bytes and the Adler-32 checksum 0xe3c6a7c2.
 *
 * Ownership: static.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_HTTP_SPDY_DICTIONARY_H
#define LIB_HTTP_SPDY_DICTIONARY_H

static const char SPDY_DICTIONARY[] =
    "\0\0\0\7options\0\0\0\4head\0\0\0\4post\0\0\0\3put\0\0\0\6delete\0\0\0\5trace\0\0\0\6accep"
    "t\0\0\0\16accept-charset\0\0\0\17accept-encoding\0\0\0\17accept-language\0\0\0\15accept-ra"
    "nges\0\0\0\3age\0\0\0\5allow\0\0\0\15authorization\0\0\0\15cache-control\0\0\0\12connectio"
    "n\0\0\0\14content-base\0\0\0\20content-encoding\0\0\0\20content-language\0\0\0\16content-l"
    "ength\0\0\0\20content-location\0\0\0\13content-md5\0\0\0\15content-range\0\0\0\14content-t"
    "ype\0\0\0\4date\0\0\0\4etag\0\0\0\6expect\0\0\0\7expires\0\0\0\4from\0\0\0\4host\0\0\0\10i"
    "f-match\0\0\0\21if-modified-since\0\0\0\15if-none-match\0\0\0\10if-range\0\0\0\23if-unmodi"
    "fied-since\0\0\0\15last-modified\0\0\0\10location\0\0\0\14max-forwards\0\0\0\6pragma\0\0\0"
    "\22proxy-authenticate\0\0\0\23proxy-authorization\0\0\0\5range\0\0\0\7referer\0\0\0\13retr"
    "y-after\0\0\0\6server\0\0\0\2te\0\0\0\7trailer\0\0\0\21transfer-encoding\0\0\0\7upgrade\0"
    "\0\0\12user-agent\0\0\0\4vary\0\0\0\3via\0\0\0\7warning\0\0\0\20www-authenticate\0\0\0\6me"
    "thod\0\0\0\3get\0\0\0\6status\0\0\0\006200 OK\0\0\0\7version\0\0\0\10HTTP/1.1\0\0\0\3url\0"
    "\0\0\6public\0\0\0\12set-cookie\0\0\0\12keep-alive\0\0\0\6origin10010120120220520630030230"
    "3304305306307402405406407408409410411412413414415416417502504505203 Non-Authoritative Info"
    "rmation204 No Content301 Moved Permanently400 Bad Request401 Unauthorized403 Forbidden404 "
    "Not Found500 Internal Server Error501 Not Implemented503 Service UnavailableJan Feb Mar Ap"
    "r May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, Sat, Sun, GMTchunked,"
    "text/html,image/png,image/jpg,image/gif,application/xml,application/xhtml+xml,text/plain,t"
    "ext/javascript,publicprivatemax-age=gzip,deflate,sdchcharset=utf-8charset=iso-8859-1,utf-,"
    "*,enq=0.";

#endif
