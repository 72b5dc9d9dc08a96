#!/usr/bin/env bash
# Makes the files in taken/. It needs ffmpeg, exiftool and heif-enc.
set -euo pipefail
cd "$(dirname "$0")"
rm -rf taken
mkdir taken
cd taken

place=+52.5163+013.3777/
picture=(-f lavfi -i testsrc=size=64x64:rate=5:duration=0.6)
sound=(-f lavfi -i sine=sample_rate=8000:duration=0.6)
codecs=(-pix_fmt yuv420p -c:v libx264 -crf 40 -c:a aac -b:a 8k -metadata title=Holiday)
exif=(-GPSLatitude=52.5163 -GPSLatitudeRef=N -GPSLongitude=13.3777 -GPSLongitudeRef=E)
xmp=(-XMP:GPSLatitude=52.5163 -XMP:GPSLongitude=13.3777)

encode() {
    ffmpeg -loglevel error "$@"
}
tag() {
    exiftool -quiet -overwrite_original "$@"
}

for format in jpg png webp avif; do
    encode "${picture[@]}" -frames:v 1 -pix_fmt "$([ $format = png ] && echo rgb24 || echo yuv420p)" "photo.$format"
done
heif-enc --quality 20 --output photo.heic photo.png >/dev/null
tag "${exif[@]}" "${xmp[@]}" photo.*

encode "${picture[@]}" "${sound[@]}" "${codecs[@]}" no-location.mp4
# Each of these has its location in another box.
for name in android apple item xmp; do
    cp no-location.mp4 "$name.mp4"
done
tag "-UserData:GPSCoordinates=52.5163, 13.3777" android.mp4
tag "-Keys:GPSCoordinates=52.5163, 13.3777" -Keys:LocationName=Berlin apple.mp4
tag "-ItemList:GPSCoordinates=52.5163, 13.3777" item.mp4
tag "${xmp[@]}" xmp.mp4
encode "${picture[@]}" "${sound[@]}" "${codecs[@]}" -metadata location=$place -movflags faststart index-first.mp4
encode "${picture[@]}" "${sound[@]}" "${codecs[@]}" -metadata location=$place -movflags frag_keyframe+empty_moov fragments.mp4
encode "${picture[@]}" "${sound[@]}" "${codecs[@]}" -metadata location=$place -movflags use_metadata_tags keys.mp4
encode "${picture[@]}" "${sound[@]}" "${codecs[@]}" -metadata location=$place -timecode 00:00:00:00 quicktime.mov
tag "-Keys:GPSCoordinates=52.5163, 13.3777" "${xmp[@]}" quicktime.mov
encode "${sound[@]}" -b:a 8k -metadata title=Holiday -metadata location=$place voice.m4a
encode "${sound[@]}" -b:a 8k cover.m4a
tag "-CoverArt<=photo.jpg" cover.m4a

# Drones record their route as subtitles.
encode "${picture[@]}" -f srt -i - "${codecs[@]}" -c:s mov_text -metadata location=$place may-keep-route.mp4 <<SUBTITLES
1
00:00:00,000 --> 00:00:00,500
GPS (13.3777, 52.5163, 15)
SUBTITLES
encode "${picture[@]}" -metadata location=$place may-keep-matroska.webm
